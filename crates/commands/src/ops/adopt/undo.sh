# Removes from a machine what Seedbed has added, and restarts nothing. Arguments: etcd's data directory, and "images" or "".
# shellcheck shell=sh
set -eu
own=/var/lib/seedbed units=/etc/systemd/system/kubelet.service.d

fail() {
    echo "$*" >&2
    exit 1
}

[ ! -e /etc/seedbed/etcd.yaml ] || fail "the guard keeps etcd from starting here, as journalctl -u kubelet says; solve that first"
! systemctl is-active -q seedbed-kubelet.service || fail "the agent is restarting something; wait until it is done"

rm -f /etc/kubernetes/manifests/seedbed-agent.yaml /etc/kubernetes/manifests/seedbed-agent-trial.yaml
runs() { grep -qsa '^/usr/local/bin/seedbed.agent.--machine' /proc/[0-9]*/cmdline; }
for _ in $(seq 120); do ! runs || sleep 0.5; done
! runs || fail "the agent does not end; see that the kubelet runs"
for unit in seedbed-kubelet.path seedbed-etcd.path seedbed-etcd.service; do systemctl stop $unit 2>/dev/null || true; done

# Before the guard, without which the first drop-in would keep the kubelet from starting.
rm -f $units/20-seedbed.conf $units/10-seedbed-first-boot.conf
[ ! -e $own/added ] || xargs -r -d '\n' rm -f -- <$own/added
rmdir $units 2>/dev/null || true
systemctl daemon-reload
rm -f "$1/member/seedbed"
# A renewal has embedded a certificate, which kubeadm would let expire. It expects the one that the kubelet rotates.
rotated=/var/lib/kubelet/pki/kubelet-client-current.pem kubeconfig=/etc/kubernetes/kubelet.conf
if [ -e $rotated ] && grep -q client-certificate-data: $kubeconfig; then
    sed -i -E "s#(client-(certificate|key))-data:.*#\1: $rotated#" $kubeconfig
fi
rm -rf --one-file-system /etc/seedbed $own /run/seedbed-deliver
[ ! "$2" ] || ctr -n k8s.io images list -q 2>/dev/null | grep '^seedbed\.invalid/' | xargs -r ctr -n k8s.io images rm >/dev/null
