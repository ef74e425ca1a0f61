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
chroot . apt-get install -y -q --no-install-recommends openssh-server sudo age jq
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
    -CA usr/local/share/ca-certificates/testbed.crt -addext "subjectAltName=IP:$mirror,IP:10.0.0.3,DNS:registry.k8s.io,DNS:ghcr.io,DNS:registry.example.net" -addext basicConstraints=CA:FALSE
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
stats_collect_period = "1m"
END

case $(uname -m) in x86_64) arch=amd64 ;; *) arch=arm64 ;; esac
download() { # program, version that the mirror has
    printf '"%s": {"version": "%s", "template": "https://%s/%s", "sha256": {"%s": "%s"}}' \
        "$1" "$2" $mirror "$1" $arch "$(sha256sum <"srv/mirror/$1" | head -c 64)"
}
cat >etc/testbed-spec.json <<END
{
    "version": "$(srv/mirror/kubelet --version | cut -d' ' -f2)",
    "machineConfig": {"installation": {$(download containerd 2.3.9), $(download runc 1.4.5), $(download cniPlugins 1.9.1)}},
    "kubeProxy": {"config": {"conntrack": {"maxPerCore": 0}}},
    "kubelet": {"source": {"url": {"template": "https://$mirror/kubelet"}}}
}
END
cat >usr/local/bin/fit-to-testbed <<'END'
#!/bin/bash
# Edits a manifest for servers that are containers without the internet. Usage: fit-to-testbed FILE
set -euo pipefail
has_cgroup_v2=true
[ -e /sys/fs/cgroup/cgroup.controllers ] || has_cgroup_v2=false
# kubectl only turns the YAML into JSON here.
kubectl patch --local --filename "$1" --type merge --patch '{}' --output json |
    jq --raw-output --slurpfile fitted /etc/testbed-spec.json --argjson has_cgroup_v2 $has_cgroup_v2 '
        "---", if .kind != "ControlPlane" then . else .spec |= (
            . * $fitted[0]
            | if $has_cgroup_v2 then . else .kubelet.config.failCgroupV1 = false end
            | if any(.addons[]?; .name == "policies") then . else .addons += [{name: "policies", disabled: true}] end
        ) end' >"$1.fitted"
mv "$1.fitted" "$1"
END
chmod 0755 usr/local/bin/fit-to-testbed
