#!/bin/sh
# debian.sh SUITE COMMAND...: run a command in this checkout, inside another release of Debian, such as trixie.
# That release is installed once, in build/parity/debian-SUITE. It has its own .venv, and uses this machine's package sources.
set -eu
suite=$1
shift
case $suite in '' | *[!a-z]*) echo "DEBIAN must be the code name of a release, such as trixie." >&2; exit 2 ;; esac
[ "$(id -u)" = 0 ] || { echo "The parity test needs root: run it with sudo." >&2; exit 2; }
checkout=$(cd "$(dirname "$0")/../../.." && pwd -P)
root=$checkout/build/parity/debian-$suite

if [ ! -d "$root/venv" ]; then
    sh "$checkout/tests/machines/packages.sh" machines
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    echo "Installing Debian $suite in $root"
    rm -rf --one-file-system "$root"
    mkdir -p "$root"
    mmdebstrap --quiet --variant=minbase --include=ca-certificates,git,make,python3,python3-venv --dpkgopt=force-unsafe-io \
        --setup-hook='cp -r /etc/apt/apt.conf.d "$1/etc/apt/"' "$suite" "$root" ${mirror:+"$mirror"}
    mkdir -p "$root$checkout" "$root/venv"
fi
for file in /etc/hosts /etc/resolv.conf /etc/pip.conf "$HOME/.config/pip" /usr/local/share/ca-certificates \
    /etc/ssl/certs/ca-certificates.crt "${PIP_CERT:-}" "${SSL_CERT_FILE:-}"; do
    [ ! -e "$file" ] || cp -rL --parents "$file" "$root"
done

exec unshare --mount sh -ec '
root=$1 checkout=$2
shift 2
mount --bind "$root" "$root"
for directory in /proc /sys /dev; do mount --rbind $directory "$root$directory"; done
mount --bind "$checkout" "$root$checkout"
mount --bind "$root/venv" "$root$checkout/.venv"
exec chroot "$root" env --chdir="$checkout" PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8 "$@"
' sh "$root" "$checkout" "$@"
