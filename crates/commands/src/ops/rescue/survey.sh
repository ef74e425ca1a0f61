# Prints the state of a machine as lines "@NAME VALUE", and changes nothing. No key leaves the machine.
# Arguments: the directories of the certificates and of etcd's data, the host in its member's URLs, and the journal's path.
# shellcheck shell=sh
pki=$1 data=$2 host=$3
fact() { echo "@$*"; }
each() { while read -r value; do fact "$@" "$value"; done; }
first_certificate() { sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p; /^-----END CERTIFICATE/q'; }
tag() { cat "$@" | sed -n 's/^[ -]*"\{0,1\}image"\{0,1\}: .*:\(v\{0,1\}[0-9]*\.[0-9]*\.[0-9][^@"]*\).*/\1/p' | head -n 1; }
etcd() { curl -gs --http1.1 --noproxy '*' -m 4 --cacert "$pki/etcd/ca.crt" --cert "$pki/etcd/peer.crt" --key "$pki/etcd/peer.key" "$@"; }
exec 2>/dev/null

fact time "$(date +%s)"
ip -o address show | awk '{ sub("/.*", "", $4); print $4 }' | each own
fact free "$(df -Pk /var/lib | awk 'NR == 2 { print $4 }')"
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { sub(".*:", "", $2); print $2 }' | sort -u | each port
[ ! -e "$4" ] || { cat "$4" && echo; } | each journal
[ -e "$pki/ca.crt" ] || exit 0

first_certificate <"$pki/ca.crt" | each ca
! systemctl is-active -q kubelet || fact kubelet-runs yes
fact kubelet "$(kubelet --version | cut -d' ' -f2)"
for file in "$pki"/* "$pki"/etcd/* "$pki"/controller-manager/* "$pki"/scheduler/* /etc/seedbed/agent/* /etc/kubernetes/*.conf \
    /var/lib/kubelet/pki/kubelet.crt /var/lib/kubelet/pki/*-current.pem; do
    case $file in
    *.conf) sed -n 's/.*client-certificate-data"\{0,1\}: *"\{0,1\}\([A-Za-z0-9+/=]*\).*/\1/p' "$file" | base64 -d ;;
    *.crt | *.pem) cat "$file" ;;
    esac | first_certificate | each certificate "$file"
done
[ -e /etc/seedbed/etcd-guard ] || exit 0

fact member "$(sed -n "s/.*\\bid='\\{0,1\\}\\([^@' ]*\\)@.*/\\1/p" /etc/seedbed/etcd-guard | head -n 1)"
[ ! -e "$data/member/snap/db" ] || fact data yes
fact api-server "$(tag /etc/kubernetes/manifests/kube-apiserver.yaml)"
fact etcd "$(tag /etc/kubernetes/manifests/etcd.yaml /etc/seedbed/etcd.yaml)"
{ etcd -i "https://$host:2380/members" && echo; } | tr -d '\r' | sed -n 's/^X-Etcd-Cluster-Id: /@cluster /Ip; s/^\[/@members [/p'
! etcd -f "https://$host:2379/health?exclude=NOSPACE" | grep -q '"health":"true"' || fact quorum yes
exit 0
