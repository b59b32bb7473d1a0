#!/bin/sh
# Run libvirtd with its QEMU driver on a lab node, which has no /dev/kvm. Other hosts of the lab can migrate guests to it.
set -eu
for path in /var/cache /sys/fs/cgroup; do mount -t tmpfs none $path; done
getent passwd libvirt-qemu || echo libvirt-qemu:x:64055:64055::/:/bin/false >>/etc/passwd # The driver looks it up.
for group in libvirt-qemu kvm; do getent group $group || echo $group:x:64055: >>/etc/group; done
[ ! -e /usr/bin/qemu-system-i386 ] || mount --bind /dev/null /usr/bin/qemu-system-i386 # Probing it takes seconds.
rm -rf /etc/libvirt
mkdir -p /etc/libvirt /run/drivers
cat >/etc/libvirt/qemu.conf <<END
user = "root"
group = "root"
security_driver = "none"
cgroup_controllers = []
namespaces = []
stdio_handler = "file"
remember_owner = 0
END
cat >/etc/libvirt/libvirtd.conf <<END
auth_unix_rw = "none"
listen_tls = 0
listen_tcp = 1
auth_tcp = "none"
host_uuid = "$(cat /proc/sys/kernel/random/uuid)"
END
ln -s /usr/lib/*/libvirt/connection-driver/libvirt_driver_qemu.so /run/drivers
LIBVIRT_DRIVER_DIR=/run/drivers exec libvirtd --listen
