#!/bin/sh
# Usage: try.sh [COMMAND ...], or `make demo ONLY=rpm`.
#
# Install the packages in dist/ into a directory with `rpm --root`, and run `quorate demo` (or COMMAND) there. The
# directory is an overlay of this machine that looks like RHEL or SUSE to the packages: it lacks Debian's marker files
# and has its own rpm database. All writes go to memory and are discarded at the end. Python and the programs that
# quorate calls (ip, nft, agents) are this machine's, so rpm does not check dependencies.
set -e
cd "$(dirname "$0")/../.."
if [ "${QUORATE_TRY:-}" != mounted ]; then
    [ "$(id -u)" = 0 ] || { echo "This needs root: it mounts a folder" >&2; exit 1; }
    ls dist/quorate-[0-9]*.rpm dist/quorate-arbiter-*.rpm >/dev/null 2>&1 || { echo "There are no packages in dist/: run \`make rpm\`" >&2; exit 1; }
    QUORATE_TRY=mounted exec unshare --mount --propagation private sh "$0" "$@"
fi

top=$(mktemp -d)
trap 'umount -l "$top"; rmdir "$top"' EXIT
mount -t tmpfs -o mode=755 quorate-rpm "$top"
mkdir "$top/written" "$top/work" "$top/root"
mount -t overlay -o "lowerdir=/,upperdir=$top/written,workdir=$top/work" quorate-rpm "$top/root"
for each in proc sys dev; do mount --rbind /$each "$top/root/$each"; done
for each in run tmp; do mount -t tmpfs -o mode=1777 quorate-rpm "$top/root/$each"; done
rm -rf "$top/root/etc/debian_version" "$top/root/var/lib/dpkg" "$top/root/var/lib/rpm"

rpm --root "$top/root" --initdb
known= # the rpm of Debian 12 warns that Debian has another package manager
! rpm --force-debian --version >/dev/null 2>&1 || known=--force-debian
rpm --root "$top/root" $known --install --nodeps dist/quorate-[0-9]*.rpm dist/quorate-arbiter-*.rpm
echo "Installed with rpm --root: $(rpm --root "$top/root" --query --all | tr '\n' ' ')"
[ $# -gt 0 ] || set -- quorate demo
# Use pivot_root and not chroot, because the demo creates namespaces. /usr is read-only, as on image-based systems.
unshare --mount --propagation private sh -c '
    cd "$0" && mkdir -p mnt && pivot_root . mnt && cd / && umount -l /mnt
    mount --bind /usr /usr && mount -o remount,bind,ro /usr && exec "$@"' "$top/root" "$@"
