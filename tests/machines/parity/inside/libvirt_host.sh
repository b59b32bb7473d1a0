#!/bin/sh
# libvirt_host.sh SERVER SOCKET DOMAIN=NODE...: run a libvirt host, and the command SERVER, which the fence agent talks to.
# It needs a mount namespace of its own, with an empty /run.
set -eu
server=$1
shift
mkdir -p /run/no-drivers /var/log/libvirt
echo 'auth_unix_rw = "none"' >/run/libvirtd.conf
LIBVIRT_DRIVER_DIR=/run/no-drivers libvirtd --daemon --config /run/libvirtd.conf
export LIBVIRT_DEFAULT_URI=test+unix:///default
{ sh -c "$server" || true; kill $$; } & # The host exits with its server, so that the run counts as an error.
exec /usr/bin/python3 -P "$(dirname "$0")/libvirt_domains.py" "$@"
