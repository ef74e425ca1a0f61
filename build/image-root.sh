#!/usr/bin/env bash
# Creates the root filesystem of the image: the program and the public CAs, and no shell or package manager. A program that is
# not static, such as a debug build, also gets its libraries.
# Usage: build/image-root.sh PROGRAM FOLDER
set -euo pipefail

binary=$1 out=$2
install -D -m 0755 "$binary" "$out/usr/local/bin/seedbed"
{ ldd "$binary" 2>/dev/null | grep -o '/[^ ]*' || true; } | while read -r library; do
    install -D -m 0755 "$library" "$out$library"
done
install -D -m 0644 /etc/ssl/certs/ca-certificates.crt "$out/etc/ssl/certs/ca-certificates.crt"
echo 'hosts: files dns' >"$out/etc/nsswitch.conf"
echo 'seedbed:x:65532:65532::/:/sbin/nologin' >"$out/etc/passwd"
echo 'seedbed:x:65532:' >"$out/etc/group"
