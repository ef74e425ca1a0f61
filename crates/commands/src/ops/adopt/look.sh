# Prints what a machine of a kubeadm cluster is like, as lines "@NAME VALUE", and changes nothing. read.sh follows it.
# shellcheck shell=sh
fact() { echo "@$*"; }
exec 2>/dev/null

fact hostname "$(uname -n)"
fact architecture "$(uname -m)"
fact glibc "$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)"
! command -v ctr >/dev/null || fact program ctr
[ ! -d /run/systemd/system ] || fact systemd yes
for other in k3s rke2; do [ ! -d /var/lib/rancher/$other/agent ] || fact distribution $other; done
[ ! -x /usr/bin/kubelet ] || fact kubelet "$(/usr/bin/kubelet --version | cut -d' ' -f2)"
fact files "$(find /etc/kubernetes -type f | wc -l)"
fact kubelet-certificate "$(sed -n '/BEGIN CERT/,/END CERT/p' /var/lib/kubelet/pki/kubelet-client-current.pem | base64 -w 0)"
for file in /etc/default/kubelet /etc/sysconfig/kubelet; do ! grep -q '^[^#]*--' $file || fact setting $file; done
for file in /etc/systemd/system/kubelet.service.d/*.conf; do
    case $file in *10-kubeadm.conf | *seedbed*) ;; *) [ ! -e "$file" ] || fact setting "$file" ;; esac
done

# As members ask each other, so the answer also shows that this member serves under the CA on the disk.
etcd() { sed -n "s/^[ '\"-]*--$1=\([^'\" ]*\).*/\1/p" /etc/kubernetes/manifests/etcd.yaml | tail -n 1; }
peer=$(etcd initial-advertise-peer-urls)
if [ "$peer" ]; then
    curl -gisS --http1.1 --noproxy '*' -m 10 --cacert "$(etcd peer-trusted-ca-file)" --cert "$(etcd peer-cert-file)" \
        --key "$(etcd peer-key-file)" "$peer/members" 2>&1 | tr -d '\r' |
        sed -n 's/^X-Etcd-Cluster-Id: /@cluster /Ip; s/^\[/@members [/p; s/.*curl: /@unasked curl: /p'
fi
