#!/usr/bin/env bash
# Build the disk image that all machines of lab.py share: Debian's User-Mode Linux kernel, systemd and the storage packages.
# It needs root, and takes a few minutes the first time. The image goes into $STORAGE_LAB (default /var/tmp/storage-lab).
# Arguments name further packages, for an image in another directory.
# Later runs only repeat configure_image.sh and write the image again. To reinstall the packages, remove $STORAGE_LAB/root.
set -euo pipefail
dir=${STORAGE_LAB:-/var/tmp/storage-lab}
here=$(cd "$(dirname "$0")" && pwd)
suite=$(. /etc/os-release; echo "$VERSION_CODENAME")
mkdir -p "$dir"
{ command -v mmdebstrap && command -v mkfs.ext4 && command -v ssh-keygen; } >/dev/null ||
  { apt-get update -qq && apt-get install -y --no-install-recommends mmdebstrap e2fsprogs openssh-client; }
[ -f "$dir/key" ] || ssh-keygen -q -t ed25519 -N '' -C storage-laboratory -f "$dir/key"

packages=(
  user-mode-linux systemd-sysv dbus udev kmod openssh-server python3 python3-venv ca-certificates
  iproute2 iputils-ping iputils-arping nftables ethtool tcpdump procps psmisc less bash-completion nano jq curl socat
  mdadm lvm2 dmsetup drbd-utils targetcli-fb open-iscsi multipath-tools sg3-utils lsscsi nvme-cli nbd-client nbd-server
  thin-provisioning-tools nfs-kernel-server nfs-common fio e2fsprogs xfsprogs parted resource-agents sbd
  "$@"
)
root=$dir/root
if [ ! -e "$root/etc/debian_version" ]; then
  rm -rf "$root"
  mkdir -p "$dir/debs"  # Packages in this directory are not downloaded again.
  mmdebstrap --setup-hook='mkdir -p "$1/var/cache/apt/archives"; cp "'"$dir"'/debs/"*.deb "$1/var/cache/apt/archives/" 2>/dev/null || :' \
    --variant=minbase --include="$(IFS=,; echo "${packages[*]}")" --aptopt='Apt::Install-Recommends "false"' \
    --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt=force-unsafe-io "$suite" "$root"
fi
"$here/configure_image.sh" "$root" "$dir/key.pub"

install -m 755 "$root/usr/bin/linux.uml" "$dir/kernel"
rm -f "$dir/base.raw"  # Machines never write to the image: each has a copy-on-write file.
truncate -s 6G "$dir/base.raw"
mkfs.ext4 -q -L root -d "$root" "$dir/base.raw"
echo "built: $dir"
