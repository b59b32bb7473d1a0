#!/bin/sh
# kernel.sh DIRECTORY MODULE...: unpack Debian's kernel there, and build an initramfs with these modules.
# Nothing is installed or loaded on the host.
set -eu
PATH=$PATH:/usr/sbin:/sbin
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
cd "$1"
shift

if [ ! -e vmlinux ]; then
    rm -rf package ./*.deb
    apt-get download -qq "$(apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-\)/\1/p')"
    dpkg-deb --extract ./*.deb package
    [ -e package/lib ] || ln -s usr/lib package/lib
    depmod --basedir package "$(ls package/lib/modules)"
    # An emulated processor would need several seconds to decompress the kernel at each boot. The boot header says
    # where the compressed part is. Its last four bytes are a length.
    image=$(echo package/boot/vmlinuz-*)
    offset=$((($(od -An -tu1 -j497 -N1 "$image") + 1) * 512 + $(od -An -tu4 -j584 -N4 "$image")))
    tail -c +$((offset + 1)) "$image" | head -c $(($(od -An -tu4 -j588 -N4 "$image") - 4)) | zstd -dq >vmlinux.new
    mv vmlinux.new vmlinux
fi

version=$(ls package/lib/modules)
rm -rf initramfs
mkdir -p initramfs/bin "initramfs/lib/modules/$version"
cp /bin/busybox initramfs/bin/
install -m 755 "$here/inside/init.sh" initramfs/init
cp "package/lib/modules/$version"/modules.builtin* "package/lib/modules/$version/modules.order" "initramfs/lib/modules/$version"
modprobe --dirname package --set-version "$version" --config /dev/null --show-depends --all "$@" |
    awk '$1 == "insmod" { print $2 }' | sort -u | xargs cp -t "initramfs/lib/modules/$version"
depmod --basedir initramfs "$version"
(cd initramfs && find . | busybox cpio -o -H newc 2>/dev/null) >initrd
