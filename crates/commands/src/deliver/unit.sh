# What the unit seedbed-deliver runs. Arguments: the script, its argument, and Seedbed's binary with the name of its image or "".
# shellcheck shell=sh
set -eu
folder=/run/seedbed-deliver
exec >>$folder/log 2>&1
# Not in /var/tmp, where hardened systems run no program.
root=/var/lib/seedbed/programs/image
trap 'test -e $folder/done || : >$folder/failed; rm -rf $folder/scripts "${root%/*}"' EXIT

# The files of the Dockerfile's image, with this machine's CAs, and its C library unless the binary is static.
import_image() {
    echo "seedbed: importing $2"
    files=$root/files
    install -D -m 755 "$1" "$files/usr/local/bin/seedbed"
    ldd "$files/usr/local/bin/seedbed" 2>/dev/null | grep -o '/[^ :]*' | grep -v "^$root" | while read -r library; do
        install -D -m 755 "$library" "$files$library"
    done
    for cas in /etc/ssl/ca-bundle.pem /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem /etc/pki/tls/certs/ca-bundle.crt \
        /etc/ssl/certs/ca-certificates.crt; do
        [ ! -e $cas ] || install -D -m 644 $cas "$files/etc/ssl/certs/ca-certificates.crt"
    done
    [ -e "$files/etc/ssl/certs" ] || echo "seedbed: warning: it has no public CAs, so backups over HTTPS would fail; install ca-certificates"
    chroot "$files" /usr/local/bin/seedbed --version
    cd "$root"
    tar -cf layer.tar -C files .
    case $(uname -m) in x86_64) arch=amd64 ;; *) arch=arm64 ;; esac
    printf '{"architecture":"%s","os":"linux","config":{"User":"65532:65532","Entrypoint":["/usr/local/bin/seedbed"]},%s}' \
        $arch "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:$(sha256sum <layer.tar | head -c 64)\"]}" >config.json
    printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$2" >manifest.json
    # containerd 1 always imports in the client, and has neither this option nor one for labels.
    case $(ctr --version) in *" 1."* | *" v1."*) how= ;; *) how=--local ;; esac
    tar -cf - manifest.json config.json layer.tar | ctr -n k8s.io images import $how -
    # A kubelet that deletes it as unused could never pull it again.
    ctr -n k8s.io images label "$2" io.cri-containerd.pinned=pinned "seedbed.dev/imported=$(date +%s)" >/dev/null
    unpin_old "$2" || echo "seedbed: warning: its old images of Seedbed stay pinned"
}

# Lets the kubelet delete Seedbed's images, except for this one, the one before, and those that a container or a static pod has.
unpin_old() {
    used=$(ctr -n k8s.io containers list) || return
    # Those of earlier releases have no time.
    ctr -n k8s.io images list | awk -v new="$1" -v own="${1%:*}:" 'index($1, own) == 1 && $1 != new && /pinned=pinned/ {
        print (sub(/.*seedbed.dev\/imported=/, "", $NF) ? $NF + 0 : 0), $1 }' | sort -rn | sed 1d | while read -r _ image; do
        echo "$used" | grep -qF "$image" || grep -qsF "$image" /etc/kubernetes/manifests/* ||
            ctr -n k8s.io images label "$image" io.cri-containerd.pinned= >/dev/null || exit
    done
}

# Such a worker reaches the API through its agent, so its script only ends once it has the image.
waits_for_forwarder() {
    [ -e /etc/seedbed/forwarder.json ] && [ -e /etc/kubernetes/kubelet.conf ] && systemctl is-active -q kubelet &&
        ctr version >/dev/null 2>&1
}

/bin/sh "$1" "$2" &
script=$!
lacks=$3
while [ "$lacks" ] && kill -0 $script 2>/dev/null; do
    if waits_for_forwarder; then
        import_image "$3" "$4"
        lacks=
    fi
    sleep 0.2
done
wait $script
[ ! "$lacks" ] || import_image "$3" "$4"
: >$folder/done
