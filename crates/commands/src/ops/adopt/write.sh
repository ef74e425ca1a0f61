# What `seedbed adopt` does on a machine. survey.rs appends the calls, and sends all of it as standard input, because it has keys.
# shellcheck shell=sh
set -eu
own=/var/lib/seedbed

# put MODE PATH BASE64
put() {
    new=${2%/*}/.seedbed-new
    mkdir -p "${2%/*}" && (umask 077 && echo "$3" | base64 -d >"$new") && chmod "$1" "$new" && sync "$new" && mv -fT "$new" "$2"
}

# The same for a file that the machine lacks, and that undo.sh removes again.
add() {
    [ ! -e "$2" ] && [ ! -L "$2" ] || return 0
    mkdir -p $own && echo "$2" >>$own/added && put "$@"
}

# The same for a certificate, a key or a kubeconfig that has expired. The old one is kept.
replace() {
    [ ! -e "$2" ] || [ -e "$own/expired$2" ] || install -D -m 600 "$2" "$own/expired$2"
    put "$@"
}

# guard DATA_DIR lets the guard note the member's log. Without one it would stop the member.
guard() {
    ls "$1"/member/wal/*.wal >/dev/null
    /bin/sh /etc/seedbed/etcd-guard start
}

# kubelet_certificate BASE64. The kubelet rotates it only if this is a link.
kubelet_certificate() {
    put 600 /var/lib/kubelet/pki/kubelet-client-renewed.pem "$1"
    ln -sf /var/lib/kubelet/pki/kubelet-client-renewed.pem /var/lib/kubelet/pki/kubelet-client-current.pem
}

# etcd and the API server read their certificates again. A new kubelet starts containers that have failed at once.
restart() {
    grep -lsaE -- '--kubeconfig=/etc/kubernetes/(controller-manager|scheduler)[.]conf' /proc/[0-9]*/cmdline | cut -d/ -f3 |
        xargs -r kill 2>/dev/null || true
    systemctl restart kubelet
}
