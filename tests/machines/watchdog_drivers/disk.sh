#!/bin/sh
# disk.sh DIRECTORY PATH...: make DIRECTORY/disk from the files in DIRECTORY/root, BusyBox, these paths of the host, and
# the libraries that they need.
set -eu
PATH=$PATH:/usr/sbin:/sbin
cd "$1"
shift
(cd root && mkdir -p bin dev proc run sys tmp var/lib var/log)
for path; do mkdir -p "root${path%/*}" && cp -a "$path" "root$path"; done
find "$@" -type f \( -name '*.so' -o -name 'python3*' \) -exec ldd {} + 2>/dev/null |
    sed -n 's|.*[[:space:]]\(/[^ ]*\) (0x.*|\1|p' | sort -u | xargs cp --update --dereference --parents -t root
cp /bin/busybox root/bin
chroot root /bin/busybox --install -s /bin
rm -f disk
mkfs.ext4 -q -O ^has_journal -d root disk 1G >/dev/null
rm -r root
