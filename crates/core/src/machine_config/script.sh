# Makes this machine one of a cluster that Seedbed describes. Run it as root. It holds keys, so delete it afterwards.
# A second run changes nothing. After a failure, the argument "again" repeats all steps. With "rejoin", a worker that has
# lost its Node joins again.
# shellcheck shell=sh disable=SC2154

refuse() {
    echo "seedbed: $*" >&2
    exit 1
}

note() {
    mkdir -p "${progress%/*}" && echo "$1" >"$progress" && sync
}

# put MODE OWNER PATH, with the content on standard input.
put() {
    new=${3%/*}/.seedbed-new
    mkdir -p "${3%/*}/" && (umask 077 && cat >"$new") && chown "$2" "$new" && chmod "$1" "$new" && keep "$3" && mv "-fT$label" "$new" "$3"
}

# keep PATH saves a file that was there before Seedbed, and is about to become another one.
keep() {
    copy=${progress%/*}-replaced$1
    [ -z "$state" ] && [ -f "$1" ] && [ ! -e "$copy" ] && ! cmp -s "$1" "$new" || return 0
    (umask 077 && mkdir -p "${copy%/*}") && cp -p "$1" "$copy" && echo "seedbed: replacing $1; the old one is $copy"
}

# A kubelet registers its Node only when it starts. One that is still joining with this token is left alone.
join_again() {
    before=$(cat /etc/kubernetes/bootstrap-kubelet.conf 2>/dev/null) || true
    bootstrap_file
    [ "$before" != "$(cat /etc/kubernetes/bootstrap-kubelet.conf)" ] || [ -e /var/lib/kubelet/pki/kubelet-client-current.pem ] ||
        ! systemctl is-active -q kubelet || return 0
    echo "seedbed: joining again"
    systemctl restart kubelet
}

set_hostname() {
    [ "$(uname -n)" != "$1" ] || return 0
    echo "$1" | put 644 root:root /etc/hostname
    hostname "$1" || hostnamectl set-hostname "$1"
}

# main AGENT_MANIFEST [again|rejoin]
main() {
    set -e
    umask 022
    [ "$(id -u)" = 0 ] || refuse "this needs root; run it with sudo"
    # With SELinux, a file needs the label of its path. The one that a service's new file gets keeps systemd from loading modules.
    label=$([ ! -e /sys/fs/selinux/enforce ] || echo Z)
    state=$(cat "$progress" 2>/dev/null) || true
    if [ -e "$ca" ]; then
        [ "$(sed '/^-----END/q' "$ca" | sha256sum | head -c 64)" = "$identity" ] ||
            refuse "$ca is of another cluster; seedbed reset gives that one up"
        # It has booted from user data in another format.
        state=${state:-done}
    elif [ "$state" != preparing ]; then
        for file in /etc/kubernetes/kubelet.conf /etc/kubernetes/manifests/*; do
            [ ! -e "$file" ] || refuse "$file is of another cluster; seedbed reset gives that one up"
        done
        state=
    fi
    if [ "$state" = "done" ]; then
        if [ "$1" ] && [ ! -e "$1" ]; then
            echo "seedbed: adding the agent"
            order=/var/lib/seedbed/agent/kubelet
            systemd-run -q --unit seedbed-kubelet --path-property PathExists=$order /bin/sh $order 2>/dev/null || true
            note_boot
            agent_files
            systemctl daemon-reload
        fi
        [ "${2-}" != rejoin ] || join_again
        echo "seedbed: this machine is set up"
        return
    fi
    [ "$state" != begun ] || [ "${2-}" = again ] ||
        refuse "an earlier run has failed or is not over; to run all commands once more, add the argument: again"
    [ "$state" = begun ] || note preparing
    rm -f "$success"
    systemctl disable --now kubelet 2>/dev/null || true
    echo "seedbed: writing files"
    first_boot
    note "done"
}
