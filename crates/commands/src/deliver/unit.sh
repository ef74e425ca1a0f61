# What the unit seedbed-deliver runs. Arguments: the script, its argument, and Seedbed's binary with the name of its image or "".
# shellcheck shell=sh
set -eu
folder=/run/seedbed-deliver
exec >>$folder/log 2>&1
# Not in /var/tmp, where hardened systems run no program.
root=/var/lib/seedbed/programs/image
trap 'test -e $folder/done || : >$folder/failed; rm -rf $folder/scripts "${root%/*}"' EXIT

# copy_program FROM FOLDER PATH also copies the libraries that the program needs.
copy_program() {
    install -D -m 755 "$1" "$2$3"
    ldd "$2$3" 2>/dev/null | grep -o '/[^ :]*' | grep -v "^$root" | while read -r library; do
        install -D -m 755 "$library" "$2$library"
    done
}

# import_layers IMAGE LAYER... imports the archives in the current folder, the lowest first.
import_layers() {
    name=$1 hashes="" layers=""
    shift
    for layer; do
        hashes="$hashes,\"sha256:$(cat "$layer.sha256")\"" layers="$layers,\"$layer\""
    done
    case $(uname -m) in x86_64) arch=amd64 ;; *) arch=arm64 ;; esac
    printf '{"architecture":"%s","os":"linux","config":{"User":"65532:65532","Entrypoint":["/usr/local/bin/seedbed"]},%s}' \
        $arch "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[${hashes#,}]}" >config.json
    printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":[%s]}]' "$name" "${layers#,}" >manifest.json
    # containerd 1 always imports in the client, and has neither this option nor one for labels.
    case $(ctr --version) in *" 1."* | *" v1."*) how= ;; *) how=--local ;; esac
    tar -cf - manifest.json config.json "$@" | ctr -n k8s.io images import $how - || return
    # A kubelet that deletes it as unused could never pull it again.
    ctr -n k8s.io images label "$name" io.cri-containerd.pinned=pinned "seedbed.dev/imported=$(date +%s)" >/dev/null || return
    unpin_old "$name" || echo "seedbed: warning: its old images of Seedbed stay pinned"
}

pack() { tar -cf "$1.tar" -C "$1" . && sha256sum <"$1.tar" | head -c 64 >"$1.tar.sha256"; }

# The Dockerfile's image for the delivery, with this machine's ssh. Any server may belong to a seed.
import_delivery_image() {
    ssh=$(command -v ssh) || return 0
    copy_program "$ssh" "$root/ssh" /usr/bin/ssh
    # ssh starts a jump host's connection with a shell, and refuses a user without a name.
    copy_program /bin/sh "$root/ssh" /bin/sh
    mkdir -p ssh/etc && echo seedbed:x:65532:65532::/tmp:/bin/sh >ssh/etc/passwd
    pack ssh && import_layers "${1%:*}-delivery:${1##*:}" files.tar ssh.tar
}

# The binary is sent beside the script. A lost connection has two minutes to come back.
await_binary() {
    idle=0 before=
    until [ -e "$1" ]; do
        size=$(du -sb "${1%/*}" 2>&1) || true
        if [ "$size" = "$before" ]; then idle=$((idle + 1)); else idle=0 before=$size; fi
        [ $idle -lt 600 ] || { echo "Seedbed's binary has not arrived" && return 1; }
        sleep 0.2
    done
}

# The files of the Dockerfile's image, with this machine's CAs, and its C library unless the binary is static.
import_image() {
    await_binary "$1"
    echo "seedbed: importing $2"
    files=$root/files
    copy_program "$1" "$files" /usr/local/bin/seedbed
    for cas in /etc/ssl/ca-bundle.pem /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem /etc/pki/tls/certs/ca-bundle.crt \
        /etc/ssl/certs/ca-certificates.crt; do
        [ ! -e $cas ] || install -D -m 644 $cas "$files/etc/ssl/certs/ca-certificates.crt"
    done
    [ -e "$files/etc/ssl/certs" ] || echo "seedbed: warning: it has no public CAs, so backups over HTTPS would fail; install ca-certificates"
    chroot "$files" /usr/local/bin/seedbed --version
    cd "$root"
    pack files
    import_layers "$2" files.tar
    if [ "${2%%/*}" = seedbed.invalid ] && [ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]; then
        import_delivery_image "$2" || echo "seedbed: warning: it cannot make the image of the delivery"
    fi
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

old_name=$(uname -n)
/bin/sh "$1" "$2" &
script=$!
lacks=$3
# A run that was under way when this one was asked for has imported the image, and removed the binary.
[ ! "$lacks" ] || [ -e "$lacks" ] || ! ctr -n k8s.io images list -q | grep -qxF "$4" || lacks=
while [ "$lacks" ] && kill -0 $script 2>/dev/null; do
    if waits_for_forwarder; then
        import_image "$3" "$4"
        lacks=
    fi
    sleep 0.2
done
wait $script
# sudo looks the machine's name up at each call, which is slow where DNS does not answer.
[ "$(uname -n)" = "$old_name" ] || printf '\n127.0.1.1 %s\n' "$(uname -n)" >>/etc/hosts || true
[ ! "$lacks" ] || import_image "$3" "$4"
: >$folder/done
