#!/usr/bin/env bash
# add_package.sh IMAGE NEW_IMAGE PACKAGE.deb: make a copy of an image of build.sh in which the package is installed.
# Installing it in each machine would take a minute of CPU time there. This needs root.
set -euo pipefail
image=$1 new=$2 package=$3
[ -n "${HAS_OWN_MOUNTS:-}" ] || HAS_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
mkdir -p "$new/work"
cp "$image/kernel" "$image/key" "$new"
mount -t tmpfs none "$new/work"
cd "$new/work"
mkdir upper scratch root
mount -t overlay -o "lowerdir=$image/root,upperdir=upper,workdir=scratch" overlay root
cp "$package" root/package.deb
mount -t proc none root/proc
chroot root dpkg -i /package.deb >/dev/null
umount root/proc
rm root/package.deb
truncate -s 6G ../partial.raw
mkfs.ext4 -q -F -L root -d root ../partial.raw
mv ../partial.raw ../base.raw
