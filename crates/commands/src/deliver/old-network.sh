# Moves the settings of an earlier network plugin aside. containerd would use them instead of those of this cluster's plugin.
# shellcheck shell=sh
set -eu
aside=/var/lib/seedbed-replaced/etc/cni/net.d
(umask 077 && mkdir -p $aside)
for file; do
    mv -f "$file" $aside
    echo "moving $file of an earlier network plugin to $aside"
done
rm -rf /var/lib/cni/networks
for link in cni0 flannel.1 flannel-v6.1; do ip link delete $link 2>/dev/null || true; done
