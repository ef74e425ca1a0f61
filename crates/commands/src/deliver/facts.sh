# Prints what a machine is like, as lines "@NAME VALUE", and changes nothing.
# Arguments: the CA's certificate, the file with the first boot's progress, the kubelet's resolv.conf or "" for the one that a
# preset links to, the virtual IP or "".
# shellcheck shell=sh
fact() { echo "@$*"; }
each() { while read -r value; do fact "$1" "$value"; done; }
has() { command -v "$1" >/dev/null; }
exec 2>/dev/null

fact time "$(date +%s)"
fact hostname "$(uname -n)"
fact architecture "$(uname -m)"
fact machine-id "$(cat /etc/machine-id)"
fact cpus "$(nproc)"
fact memory "$(sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p' /proc/meminfo)"
df -Pk /var/lib /var/lib/kubelet /var/lib/containerd | awk 'NR > 1 && !seen[$6]++ { print $4, $2, $6 }' | each disk
! grep -qs -e --eviction-hard /etc/default/kubelet /etc/sysconfig/kubelet || fact sets-eviction yes
fact glibc "$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)"
[ ! -d /run/systemd/system ] || fact systemd yes
controllers=$(cat /sys/fs/cgroup/cgroup.controllers) || {
    fact cgroup-v1 yes
    controllers=$(awk '$4 == 1 { print $1 }' /proc/cgroups)
}
for controller in cpu cpuset memory pids; do echo "$controllers" | grep -qw $controller || fact missing-controller $controller; done
sed 1d /proc/swaps | cut -d' ' -f1 | each swap
ip -o address show scope global | awk '!/ deprecated| temporary/ { print $4, (/ dynamic/ ? "dynamic" : "static") }' | each address
ip -o address show | awk '{ sub("/.*", "", $4); print $4 }' | each own
{ ip route get 192.0.2.1 || ip route get 2001:db8::1; } | sed -n 's/.* src \([^ ]*\).*/\1/p' | each source
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { sub(".*:", "", $2); print $2 }' | sort -u | each port

ip -o route show | awk '$1 ~ /\// && !/ dev (cni|flannel|cali|cilium|tunl|vxlan)/ && !/^blackhole/ { print $1 }' | head -n 64 | each route
# These are slow, and only matter before a machine joins.
if [ ! -e /etc/kubernetes/manifests/seedbed-agent.yaml ]; then
    if ufw status verbose | grep -qE '^Default: (deny|reject) \(incoming' || systemctl is-active -q firewalld ||
        { nft -t list ruleset; iptables -S INPUT; } | grep -qE 'hook input .* policy drop|^-P INPUT DROP|^-A INPUT -j (DROP|REJECT)'; then
        fact filters yes
    fi
    sshd -T | sed -n 's/^port //p' | each ssh-port
    ! { has firewall-cmd || has dnf; } || fact prefers-firewalld yes
    ! ip link show cilium_host >/dev/null || fact cilium yes
fi
setting() { sed -n "s/^[[:blank:]]*\(export \)\{0,1\}$1=//Ip" /etc/environment | tr -d "\"'"; }
setting https_proxy | each proxy
setting no_proxy | each no-proxy
[ -w /usr/bin ] || [ ! -w /etc ] || fact read-only-usr yes

for program in ip curl wget tar gzip ctr runc; do ! has $program || fact program $program; done
[ ! -e /usr/bin/kubelet ] || fact kubelet "$(/usr/bin/kubelet --version | cut -d' ' -f2)"
! has containerd || fact containerd "$(containerd --version | cut -d' ' -f3)"
[ ! -d /opt/cni/bin ] || (cd /opt/cni/bin && ls bridge host-local loopback portmap >/dev/null && fact program cni_plugins)
sed -n "s/^root *= *[\"']\([^\"']*\).*/\1/p" /etc/containerd/config.toml | grep -vx /var/lib/containerd | each containerd-root
for file in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do [ ! -e "$file" ] || fact cni "$file"; done
[ ! -d /var/lib/etcd/member ] || fact etcd-data /var/lib/etcd/member
[ ! -e /var/lib/kubelet/pki/kubelet-client-current.pem ] || fact kubelet-certificate yes
for unit in k3s k3s-agent rke2-server rke2-agent k0scontroller k0sworker snap.microk8s.daemon-kubelite; do
    [ "$(systemctl is-enabled $unit)" != enabled ] || fact other-kubernetes $unit
done
has iptables || has nft || fact missing-packet-filter yes
! grep -qE '^(/usr/bin/)?curl \(enforce\)' /sys/kernel/security/apparmor/profiles || fact confines-curl yes
for socket in /run/containerd/containerd.sock /var/run/crio/crio.sock /var/run/cri-dockerd.sock; do
    [ ! -S $socket ] || fact socket $socket
done
# A module that is built into the kernel may have no folder in /sys/module.
grep -qw overlay /proc/filesystems || modprobe -nq overlay || fact missing-module overlay
[ -d /proc/sys/net/bridge ] || modprobe -nq br_netfilter || fact missing-module br_netfilter
for module in nf_conntrack vxlan; do [ -d /sys/module/$module ] || modprobe -nq $module || fact missing-module $module; done
[ -d /sys/module/nft_queue ] || modprobe -nq nft_queue || fact missing-nft-queue yes
resolv_conf=/etc/resolv.conf
if systemctl is-active -q systemd-resolved && [ -e /run/systemd/resolve/resolv.conf ]; then
    fact resolved yes
    resolv_conf=/run/systemd/resolve/resolv.conf
fi
resolv_conf=${3:-$resolv_conf}
if [ -e "$resolv_conf" ]; then awk '$1 == "nameserver" { print $2 }' "$resolv_conf" | each nameserver; else fact missing-resolv-conf yes; fi
for folder in /etc/ca-certificates /etc/pki/ca-trust /etc/pki/tls/certs /usr/local/share/ca-certificates /usr/share/ca-certificates; do
    [ ! -d $folder ] || fact ca-directory $folder
done

[ ! -e "$1" ] || fact identity "$(sed '/^-----END/q' "$1" | sha256sum | head -c 64)"
[ ! -e "$2" ] || { fact progress "$(cat "$2")" && fact progress-time "$(stat -c %Y "$2")"; }
[ ! -e "${2%/*}/founding" ] || fact founding "$(cat "${2%/*}/founding")"
for file in /etc/kubernetes/kubelet.conf /etc/kubernetes/manifests/*; do [ ! -e "$file" ] || fact kubernetes "$file"; done
[ ! -e /etc/kubernetes/manifests/seedbed-agent.yaml ] || fact agent yes
! systemctl is-active -q seedbed-deliver || fact delivering yes
[ ! -S /run/containerd/containerd.sock ] || timeout 20 ctr -n k8s.io images list -q | grep -v 'sha256:' | sort -r | head -n 1000 | each image

# Whoever has the address answers ARP or neighbour discovery, even if it drops everything else.
if [ "$4" ] && [ ! -e "$1" ]; then
    # The cache still has its last holder for half a minute.
    ip neighbour flush to "$4"
    # shellcheck disable=SC2016
    timeout 1 bash -c 'echo >"/dev/udp/$1/9"' bash "$4"
    sleep 0.3
    ! ip neighbour show "$4" | grep -q REACHABLE || fact virtual-ip-answers yes
fi
exit 0
