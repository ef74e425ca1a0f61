#!/bin/bash
# Adds to a copy of a stock Debian 13 what its part in the tests of virtual machines takes. The last three are servers.
# Usage: build-stock.sh builder|emulator|server|netplan|selinux STOCK DIRECTORY
set -euo pipefail
part=$1 root=$3
cp -a "$2" "$root"
cd "$root"
cp /etc/resolv.conf etc/resolv.conf
mount -t proc proc proc
export DEBIAN_FRONTEND=noninteractive
chroot . apt-get update -q
add() { chroot . apt-get install -y -q --no-install-recommends "$@"; }

if [ "$part" = builder ]; then
    # As `make build` asks for them.
    add gcc make musl-tools protobuf-compiler libprotobuf-dev
    exit
elif [ "$part" = emulator ]; then
    add qemu-system-x86
    exit
fi

# What Debian's cloud images have beyond debootstrap.
add linux-image-cloud-amd64 zstd openssh-server sudo curl dbus
case $part in
server) add apparmor ;;
netplan) add apparmor netplan.io systemd-resolved sudo-rs ;;
selinux) add network-manager firewalld selinux-policy-default policycoreutils ;;
esac
chroot . apt-get clean
chroot . useradd --create-home --shell /bin/bash --password '*' admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >etc/sudoers.d/admin
chroot . ssh-keygen -q -t ed25519 -N '' -C testbed -f /root/key
install -D -m 644 root/key.pub home/admin/.ssh/authorized_keys
install -D -m 644 root/key.pub root/.ssh/authorized_keys
echo "* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/known_hosts
echo server-1 >etc/hostname
printf '/dev/vda / ext4 defaults 0 0\n/dev/vdb none swap sw 0 0\n' >etc/fstab

# Its network, in which the test answers for the hosts of downloads and images. The addresses are those of vm.rs.
case $part in
server)
    printf 'auto eth0\niface eth0 inet static\n address 198.18.7.11/24\n gateway 198.18.7.1\n' >etc/network/interfaces.d/eth0
    echo 'nameserver 198.18.7.1' >etc/resolv.conf
    ;;
netplan)
    install -m 600 /dev/stdin etc/netplan/eth0.yaml <<'END'
network:
  version: 2
  ethernets:
    eth0:
      addresses: [198.18.7.11/24]
      routes: [{to: default, via: 198.18.7.1}]
      nameservers: {addresses: [198.18.7.1]}
END
    ln -sf ../run/systemd/resolve/stub-resolv.conf etc/resolv.conf
    ln -sf sudo-rs usr/bin/sudo
    echo 'admin ALL=(ALL) ALL' >etc/sudoers.d/admin
    echo admin:testbed | chroot . chpasswd
    ;;
selinux)
    install -m 600 /dev/stdin etc/NetworkManager/system-connections/eth0.nmconnection <<'END'
[connection]
id=eth0
type=ethernet
interface-name=eth0
[ipv4]
method=manual
address1=198.18.7.11/24,198.18.7.1
dns=198.18.7.1
[ipv6]
method=link-local
END
    sed -i 's/^SELINUX=.*/SELINUX=enforcing/' etc/selinux/config
    # Debian's policy keeps firewalld from answering firewall-cmd, even in its own unit, so that it never starts.
    echo '(typepermissive firewalld_t)' >root/testbed.cil
    chroot . semodule --noreload --install /root/testbed.cil
    ;;
esac
cat >etc/hosts <<'END'
127.0.0.1 localhost
127.0.1.1 server-1
198.18.7.1 registry.k8s.io ghcr.io seedbed.dev
198.18.7.2 dl.k8s.io downloads.test
END
new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650)
ca=usr/local/share/ca-certificates/testbed.crt
"${new[@]}" -subj /CN=testbed -keyout root/ca.key -out $ca
"${new[@]}" -subj /CN=registry -keyout root/registry.key -out root/registry.crt -CAkey root/ca.key -CA $ca \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:registry.k8s.io,DNS:ghcr.io,DNS:seedbed.dev
chroot . update-ca-certificates
[ "$part" != selinux ] || chroot . setfiles -F -e /proc /etc/selinux/default/contexts/files/file_contexts /
