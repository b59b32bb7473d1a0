#!/bin/sh
# libvirt_host.sh ADDRESS SOCKET DOMAIN=NODE...: run a libvirt host that root can log in to with the key in ./key.pub.
# It needs a mount namespace of its own, with an empty /run.
set -eu
address=$1
shift
mkdir -p /run/home/.ssh /run/no-drivers /var/log/libvirt
cp key.pub /run/home/.ssh/authorized_keys
echo root:x:0:0::/run/home:/bin/sh >/run/passwd
mount --bind /run/passwd /etc/passwd

echo 'auth_unix_rw = "none"' >/run/libvirtd.conf
LIBVIRT_DRIVER_DIR=/run/no-drivers libvirtd --daemon --config /run/libvirtd.conf
export LIBVIRT_DEFAULT_URI=test+unix:///default
dropbearkey -t ed25519 -f /run/host-key
dropbear -F -E -e -s -r /run/host-key -p "$address:22" &
exec /usr/bin/python3 -P "$(dirname "$0")/libvirt_domains.py" "$@"
