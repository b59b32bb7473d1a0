#!/bin/sh
# ssh_server.sh SECONDS ADDRESS:PORT: let root log in to a libvirt host with the key in ./key.pub.
# `virsh destroy` takes SECONDS there, and finishes even if its caller has gone. libvirt_host.sh runs this in its namespace.
set -eu
mkdir -p /run/home/.ssh
cp key.pub /run/home/.ssh/authorized_keys
echo root:x:0:0::/run/home:/bin/sh >/run/passwd
mount --bind /run/passwd /etc/passwd

cp /usr/bin/virsh /run/virsh
cat >/run/slow-virsh <<END
#!/bin/sh
[ "\$1" != destroy ] || { trap '' HUP; sleep $1; }
exec /run/virsh "\$@"
END
chmod +x /run/slow-virsh
mount --bind /run/slow-virsh /usr/bin/virsh

dropbearkey -t ed25519 -f /run/host-key
exec dropbear -F -E -e -s -r /run/host-key -p "$2"
