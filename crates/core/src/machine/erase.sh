# Removes Kubernetes from a machine, and keeps its programs and images. It deletes nothing while any file system is mounted
# where it would delete. Arguments: the folder of certificates, etcd's data directory, the file with the first boot's progress,
# and optionally a folder to keep.
# shellcheck shell=sh
set -eu
certificates=$1 data=$2 progress=$3 kept=${4:-nothing}

fail() {
    echo "$*" >&2
    exit 1
}

# The mount points below a folder, deepest first, as the kernel escapes them. Bind mounts are of the same file system, so
# that no option of rm would stop at them.
mounts() {
    below=$(readlink -f "$1" | sed 's/\\/\\134/g; s/ /\\040/g')/ awk 'index($2, ENVIRON["below"]) == 1 { print $2 }' /proc/self/mounts |
        grep -vxF "$kept" | sort -r
}
plain() { printf %b "$(printf %s "$1" | sed 's/\\/\\0/g')"; }

# An agent may be erasing the machine, too.
exec 9>/run/seedbed-erase.lock
flock 9

systemctl kill seedbed-deliver 2>/dev/null || true
for unit in seedbed-deliver seedbed-kubelet.path seedbed-kubelet seedbed-etcd.path kubelet; do
    systemctl stop $unit 2>/dev/null || true
done
systemctl disable kubelet 2>/dev/null || true
! systemctl is-active -q kubelet || fail "the kubelet does not stop; nothing was deleted"
# Before the API server, which it needs to hand the address over.
systemctl stop seedbed-virtual-ip 2>/dev/null || true

if command -v crictl >/dev/null && crictl version >/dev/null 2>&1; then
    crictl rmp -af >/dev/null 2>&1 || true
    running() { crictl ps -q 2>/dev/null; }
elif [ -S /run/containerd/containerd.sock ]; then
    running() { ctr -n k8s.io tasks list 2>/dev/null | awk '$3 == "RUNNING" { print $1 }'; }
    for task in $(running); do ctr -n k8s.io tasks kill -a -s KILL "$task" 2>/dev/null || true; done
else
    running() { pgrep -x 'etcd|kube-apiserver' || true; }
fi
for _ in $(seq 30); do [ -z "$(running)" ] || sleep 1; done
[ -z "$(running)" ] || fail "containers still run; end them, or reboot. Nothing was deleted"

[ ! -d /var/lib/kubelet ] || mounts /var/lib/kubelet | while read -r mount; do umount "$(plain "$mount")" || true; done
set -- /var/lib/kubelet /etc/kubernetes /etc/seedbed "$data"/member "$data"/member.* /var/lib/seedbed
for folder; do
    [ ! -d "$folder" ] || [ -z "$(mounts "$folder")" ] ||
        fail "$(plain "$(mounts "$folder" | head -n 1)") is still mounted; unmount it, and run this again. Nothing was deleted"
done

# A run that ends half-way leaves no machine that looks set up.
[ ! -e "$progress" ] || echo begun >"$progress"
for folder in "" /etcd /controller-manager /scheduler; do
    for end in crt key pem pub; do rm -f "$certificates$folder"/*.$end; done
done
# The folders stay: each may be a mount point.
for folder; do
    [ ! -d "$folder" ] || find "$folder/" -xdev -mindepth 1 ! -path "$kept" ! -path "$kept/*" \( ! -type d -o -empty \) -delete
done
rmdir "$data"/member "$data"/member.* 2>/dev/null || true
rm -f /etc/systemd/system/kubelet.service.d/*seedbed*.conf /run/systemd/system/kubelet.service.d/*seedbed*.conf
rm -f /etc/cni/net.d/10-seedbed.conflist /run/cluster-api/bootstrap-success.complete
# The first file there decides the network of the next cluster's pods.
for file in /etc/cni/net.d/*; do
    [ ! -e "$file" ] || { mkdir -p /var/lib/seedbed-replaced/etc/cni/net.d && mv -f "$file" /var/lib/seedbed-replaced/etc/cni/net.d; }
done
rm -rf /var/lib/cni/networks
# They have addresses out of the old Node's range.
for link in cni0 flannel.1 flannel-v6.1; do ip link delete $link 2>/dev/null || true; done
nft delete table inet kube-network-policies 2>/dev/null || true
# These have kept pods from the metadata service.
for family in 4 6; do
    for pref in 2 1 3; do while ip -$family rule del protocol kernel pref $pref 2>/dev/null; do :; done; done
done
systemctl daemon-reload
