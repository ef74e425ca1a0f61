#!/bin/bash
# Builds the layer that turns the machines' root filesystem into a plain server: sshd and sudo, and no cloud-init, runtime or
# kubelet. The server called "jump" also serves /srv/mirror, which has the programs that servers lack.
# Usage: build-server.sh BASE DIRECTORY   (DIRECTORY has srv/mirror already)
set -euo pipefail
base=$1 layer=$2 root=$2.root
mirror=198.18.0.3

mkdir -p "$root" "$root.work"
mount -t overlay seedbed-testbed -o "lowerdir=$base,upperdir=$layer,workdir=$root.work" "$root"
trap 'cd / && umount --recursive "$root" && rm -r "$root" "$root.work"' EXIT
mount --bind /dev/null "$root/dev/null"
cd "$root"

cp /etc/resolv.conf etc/resolv.conf
printf '#!/bin/sh\nexit 101\n' >usr/sbin/policy-rc.d
chmod 0755 usr/sbin/policy-rc.d
export DEBIAN_FRONTEND=noninteractive
chroot . apt-get update -q
chroot . apt-get install -y -q --no-install-recommends openssh-server sudo age
chroot . apt-get purge -y -q cloud-init runc containernetworking-plugins iptables conntrack ethtool
chroot . apt-get clean
rm -rf usr/sbin/policy-rc.d var/lib/apt/lists/*

# Root's key opens the account ubuntu everywhere, and all servers have the same host key.
chroot . useradd --create-home --shell /bin/bash --password '*' ubuntu
echo 'ubuntu ALL=(ALL) NOPASSWD: ALL' >etc/sudoers.d/ubuntu
mkdir -p root/.ssh home/ubuntu/.ssh
chroot . ssh-keygen -q -t ed25519 -N '' -C testbed -f /root/.ssh/id_ed25519
cp root/.ssh/id_ed25519.pub home/ubuntu/.ssh/authorized_keys
chroot . chown -R ubuntu: /home/ubuntu/.ssh
echo "* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/.ssh/known_hosts
printf 'Host 10.0.0.*\n  ProxyJump ubuntu@%s\n' $mirror >root/.ssh/config

new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650)
"${new[@]}" -subj /CN=testbed -keyout tmp/ca.key -out usr/local/share/ca-certificates/testbed.crt
"${new[@]}" -subj /CN=mirror -keyout srv/mirror.pem -out srv/mirror.pem -CAkey tmp/ca.key \
    -CA usr/local/share/ca-certificates/testbed.crt -addext "subjectAltName=IP:$mirror,DNS:registry.k8s.io,DNS:ghcr.io" -addext basicConstraints=CA:FALSE
rm tmp/ca.key
chroot . update-ca-certificates
# It answers for the registries too, as they answer a client without a token.
echo /v2:nobody:nothing >srv/mirror.conf
cat >etc/systemd/system/mirror.service <<'END'
[Unit]
ConditionHost=jump
[Service]
ExecStart=/bin/sh -c 'busybox httpd -p 127.0.0.1:80 -h /srv/mirror -c /srv/mirror.conf && exec socat -b 262144 OPENSSL-LISTEN:443,bind=198.18.0.3,fork,reuseaddr,verify=0,cert=/srv/mirror.pem TCP:127.0.0.1:80'
[Install]
WantedBy=multi-user.target
END
chroot . systemctl enable -q mirror testbed-machine

# What the containerd that Seedbed installs needs in a container, and the images that are not in its store.
mkdir -p etc/containerd etc/systemd/system/containerd.service.d
cat >etc/systemd/system/containerd.service.d/testbed.conf <<'END'
[Service]
ExecStart=
ExecStart=/usr/local/bin/containerd --config /etc/containerd/testbed.toml
ExecStartPost=/usr/bin/find /srv -maxdepth 1 -name *.tar -exec /usr/local/bin/ctr -n k8s.io images import --local {} \;
END
printf 'version = 3\nimports = ["/etc/containerd/config.toml", "/etc/containerd/container.toml"]\n' >etc/containerd/testbed.toml
cat >etc/containerd/container.toml <<'END'
version = 3
[plugins."io.containerd.cri.v1.runtime"]
restrict_oom_score_adj = true
END

case $(uname -m) in x86_64) arch=amd64 ;; *) arch=arm64 ;; esac
# The first is for a manifest of 0.3.0, and the second for any other.
versioned="" installation=""
# The releases that the mirror has.
for release in containerd=2.3.9 runc=1.4.5 cniPlugins=1.9.1; do
    program=${release%=*}
    download="template: https://$mirror/$program, sha256: {$arch: $(sha256sum <"srv/mirror/$program" | head -c 64)}"
    versioned+="s|^\\(      $program: {version: [0-9.]*\\)}|\\1, $download}|;"
    installation+="\\n      $program: {version: ${release#*=}, $download}"
done
cat >usr/local/bin/fit-to-testbed <<END
#!/bin/sh
# Edits a manifest for servers that are containers without the internet. Usage: fit-to-testbed FILE
file=\$1
# add FIELD LINES puts lines below a field of the ControlPlane's spec.
add() {
    sed '1!{/^---/q}' "\$file" | grep -q "^  \$1:" || sed -i "s|^  preset:.*|&\\\\n  \$1:|" "\$file"
    sed -i "0,/^  \$1:/s||&\$2|" "\$file"
}
sed -i 's|^  version: .*|  version: $(srv/mirror/kubelet --version | cut -d' ' -f2)|' "\$file"
if grep -q '^  preset:' "\$file"; then
    add machineConfig '\\n    installation:$installation'
    add kubeProxy '\\n    config: {conntrack: {maxPerCore: 0}}'
    [ -e /sys/fs/cgroup/cgroup.controllers ] || grep -q failCgroupV1 "\$file" || add kubelet '\\n    config: {failCgroupV1: false}'
    add kubelet '\\n    source:\\n      url: {template: https://$mirror/kubelet}'
    grep -q 'name: policies' "\$file" || add addons '\\n  - {name: policies, disabled: true}'
    exit
fi
sed -i -e '$versioned' -e 's|^    installation: {}|    installation:$installation|' \\
    -e 's|^      url: {}|      url: {template: https://$mirror/kubelet}|' \\
    -e '/name: network-policies/d' \\
    -e 's|^  addons:|  kubeProxy:\\n    config: {conntrack: {maxPerCore: 0}}\\n&|' "\$1"
END
chmod 0755 usr/local/bin/fit-to-testbed
