#!/bin/sh
# image.sh DIRECTORY PACKAGE...: build the disk image and the kernel for the machines of `make demo ONLY=confinement`.
# The image has this host's Debian release with SELinux, AppArmor and quorate's packages. The kernel is Debian's
# User-Mode Linux, which needs no KVM. This script only writes files, and loads no policy on the host.
set -eu
folder=$1
shift
root=$folder/root
packages='user-mode-linux kmod dbus python3 passwd iproute2 nftables procps psmisc resource-agents apparmor selinux-policy-default policycoreutils'
inside() { unshare --mount sh -c 'mount -t proc proc "$0/proc" && exec chroot "$0" "$@"' "$root" "$@"; }

mkdir -p "$folder"
if [ ! -e "$folder/installed" ]; then
    rm -rf "$root"
    mmdebstrap --variant=minbase --include="$packages" --aptopt='Apt::Install-Recommends "false"' --dpkgopt=force-unsafe-io \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$root"
    mkdir -p "$root/usr/lib/modules"
    for version in "$root"/usr/lib/uml/modules/*; do
        cp -a "$version" "$root/usr/lib/modules/"
        inside depmod "${version##*/}"
    done
    rm -f "$root/etc/hostname" "$root/etc/resolv.conf"
    printf '127.0.0.1 localhost\n10.77.0.1 n1\n10.77.0.2 n2\n' >"$root/etc/hosts"
    touch "$folder/installed"
fi

rm -f "$root"/root/*.deb
cp "$@" "$root/root/"
inside sh -c 'dpkg --install /root/*.deb && quorate confinement on'
inside setfiles -F -m -e /proc /etc/selinux/default/contexts/files/file_contexts /

install -m 755 "$root/usr/bin/linux.uml" "$folder/kernel"
rm -f "$folder/disk"
truncate -s 4G "$folder/disk"
mkfs.ext4 -q -d "$root" "$folder/disk"
