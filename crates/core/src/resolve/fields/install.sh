# Installs the programs that a machine lacks, and never replaces one. The argument says which runtime the machine uses:
# "containerd", or "other", which is not ours to install. installation.rs appends the calls, and leaves out comments.
# shellcheck shell=sh
set -eu
runtime=$1
case $(uname -m) in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) arch=$(uname -m) ;; esac
# Not in /var/tmp, where no file of a hardened system counts as a program.
tmp=$(mktemp -d /var/lib/seedbed.XXXXXX)
trap 'rm -rf "$tmp"' EXIT
# Logins get these, and services do not.
eval "$(grep -siE '^(https|no)_proxy=' /etc/environment | sed 's/^/export /')"
for variable in $(grep -s '^Environment=.*_PROXY=' /etc/systemd/system/containerd.service.d/seedbed-proxy.conf | tr -d '"' | sed 's/%%/%/g'); do
    # wget only reads the lower case, and curl prefers it.
    variable=${variable#*=} && export "${variable?}" "$(echo "${variable%%=*}" | tr '[:upper:]' '[:lower:]')=${variable#*=}"
done

fail() {
    echo "seedbed: $*" >&2
    exit 1
}

has() { command -v "$1" >/dev/null; }

get() {
    if has curl; then curl -fgsSL --retry 3 --connect-timeout 20 -m 1800 -o "$2" "$1"; else wget -nv -t 4 -T 60 -O "$2" "$1"; fi ||
        fail "cannot download $1; check the machine's way to it, or name a mirror in $field"
}

# download NAME FIELD TEMPLATE [ARCHITECTURE=SHA256...] puts the file at $tmp/file. Without checksums, the server has one.
download() {
    echo "seedbed: installing $1"
    field=$2 url=$(printf %s "$3" | sed "s/{architecture}/$arch/g") sum=
    case $1 in
    containerd) sums=$url.sha256sum line= ;;
    runc) sums=${url%/*}/runc.sha256sum line="runc.$arch\$" ;;
    *) sums=$url.sha256 line= ;;
    esac
    shift 3
    for pair; do case $pair in "$arch"=* | "$(uname -m)"=*) sum=${pair#*=} ;; esac done
    if [ $# = 0 ]; then
        get "$sums" "$tmp/sum"
        sum=$(grep -e "$line" "$tmp/sum" | head -c 64)
    fi
    [ "$sum" ] || fail "$field.sha256 has no checksum for $arch; add one"
    get "$url" "$tmp/file"
    [ "$(sha256sum <"$tmp/file" | head -c 64)" = "$sum" ] || fail "$url does not have SHA-256 $sum; correct $field"
}

# A file is there whole or not at all, so that a second run can go on where the first has ended.
place() {
    [ ! -e "$2" ] || return 0
    install -D -m "${3:-755}" "$1" "$2.new"
    mv "$2.new" "$2"
}

# unpack FOLDER_IN_ARCHIVE FOLDER
unpack() {
    rm -rf "$tmp/files" && mkdir "$tmp/files" && tar -xzf "$tmp/file" -C "$tmp/files"
    for file in "$tmp/files/$1"/*; do [ ! -x "$file" ] || place "$file" "$2/${file##*/}"; done
}

with_containerd() {
    [ "$runtime" = containerd ] || return 0
    # Removing Docker can leave its unit behind, or a mask.
    if [ "$(systemctl show -p LoadState --value containerd)" = masked ]; then
        echo "seedbed: unmasking containerd.service"
        systemctl -q unmask containerd
    fi
    program=$(systemctl show -p ExecStart --value containerd | sed -n 's/^{ path=\([^ ]*\).*/\1/p')
    [ "$(systemctl show -p LoadState --value containerd)" = not-found ] || ! has "$program" || return 0
    download containerd "$@"
    unpack bin /usr/local/bin
    printf '%s\n' '[Unit]' 'Description=containerd' 'After=network.target' '[Service]' 'ExecStart=/usr/local/bin/containerd' \
        'Type=notify' 'Delegate=yes' 'KillMode=process' 'Restart=always' 'RestartSec=5' 'LimitNPROC=infinity' \
        'TasksMax=infinity' 'OOMScoreAdjust=-999' '[Install]' 'WantedBy=multi-user.target' >"$tmp/unit"
    place "$tmp/unit" /etc/systemd/system/containerd.service 644
    systemctl daemon-reload
}

with_runc() {
    [ "$runtime" = containerd ] && ! has runc || return 0
    download runc "$@"
    place "$tmp/file" /usr/local/sbin/runc
}

with_cni_plugins() {
    (cd /opt/cni/bin && ls bridge host-local loopback portmap) >/dev/null 2>&1 && return
    download "CNI plugins" "$@"
    unpack . /opt/cni/bin
}

with_kubelet() {
    [ ! -e /usr/bin/kubelet ] || return 0
    download "the kubelet" "$@"
    place "$tmp/file" /usr/bin/kubelet
}

# with_kubelet_of IMAGE PATH
with_kubelet_of() {
    [ ! -e /usr/bin/kubelet ] || return 0
    echo "seedbed: installing the kubelet"
    image=$(printf %s "$1" | sed "s/{architecture}/$arch/g")
    systemctl daemon-reload && systemctl start containerd
    ctr -n k8s.io images pull --hosts-dir /etc/containerd/certs.d "$image" >/dev/null || fail "cannot pull $image"
    mkdir "$tmp/image" && ctr -n k8s.io images mount "$image" "$tmp/image" >/dev/null
    cp "$tmp/image$2" "$tmp/kubelet" || true
    ctr -n k8s.io images unmount --rm "$tmp/image" >/dev/null
    place "$tmp/kubelet" /usr/bin/kubelet
}
