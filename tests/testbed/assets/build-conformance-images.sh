#!/bin/bash
# Builds stand-ins for the images of Kubernetes' conformance tests: FOLDER/oci has them, and FOLDER/references their names.
# They share one small Debian with all the tools, so a server pulls and unpacks little.
# Usage: build-conformance-images.sh FOLDER PROGRAMS KUBERNETES_SOURCE   (PROGRAMS: what go/conformance.sh has built)
set -euo pipefail
programs=$2 sources=$3/test/images
mkdir -p "$1"
cd "$1"

debootstrap --variant=minbase --include=bind9-dnsutils,busybox,curl,iproute2,netcat-openbsd,nginx,socat bookworm root
rm -r root/var/cache/apt root/var/lib/apt root/usr/share/{doc,locale,man} root/dev/*
mkdir root/applets root/uploads
chroot root /bin/busybox --install -s /applets
# The other shells drop variables with names such as data-1.
ln -sf /bin/bash root/bin/sh
ln -sf /bin/bash root/applets/sh
chroot root groupadd --gid 50000 group-defined-in-image
chroot root useradd --uid 1000 --groups group-defined-in-image user-defined-in-image
cp "$programs"/{agnhost,sample-apiserver} "$sources"/agnhost/porter/localhost.* root
ln -s agnhost root/agnhost-2
install -m 6755 "$programs/nonewprivs" root/usr/local/bin/nnp
cp root/var/www/html/index{.nginx-debian,}.html

path=/usr/local/bin:/usr/sbin:/usr/bin
umoci init --layout oci
umoci new --image oci:debian
umoci insert --image oci:debian root /
umoci config --image oci:debian --config.env "PATH=$path:/applets"
rm -r root

"$programs/e2e.test" --list-images >wanted
image() { # name, argument of umoci config...
    grep "/e2e-test-images/$1:" wanted | while read -r reference; do
        # The label gives each tag an image ID of its own.
        umoci config --image oci:debian --tag "$reference" --config.label "name=$reference" "${@:2}"
        [ ! -d "$sources/$1/html" ] || umoci insert --image "oci:$reference" "$sources/$1/html" /
        echo "$reference" >>references
    done
}
image agnhost --config.entrypoint /agnhost --config.cmd pause
image busybox --config.env "PATH=/applets:$path" --config.cmd sh
image glibc-dns-testing --config.cmd bash
image kitten --config.entrypoint /agnhost --config.cmd test-webserver
image nautilus --config.entrypoint /agnhost --config.cmd test-webserver
image nginx --config.cmd={nginx,-g,'daemon off;'}
image nonewprivs --config.cmd nnp
image sample-apiserver --config.entrypoint /sample-apiserver

# Tests expect the very words of busybox's /bin/sh, its /bin/sysctl, and the name of the kitten's distribution.
mkdir -p busybox/usr/bin kitten/usr/lib
ln -s busybox busybox/usr/bin/sh
ln -s busybox busybox/usr/bin/sysctl
echo 'NAME="Stand-in for Alpine Linux"' >kitten/usr/lib/os-release
for name in busybox kitten; do
    grep "/$name:" references | while read -r reference; do
        umoci insert --image "oci:$reference" "$name" /
    done
done
