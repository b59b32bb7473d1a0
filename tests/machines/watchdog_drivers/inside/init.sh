#!/bin/busybox sh
# The first process of the virtual machine. The disk is read-only, so that a snapshot of the memory holds all state.
# The kernel's command line sets `emulated_watchdog`.
set -e
/bin/busybox mkdir -p /dev /proc /node
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t devtmpfs devtmpfs /dev
modprobe -a virtio_pci virtio_net virtio_blk crc32c_generic ext4
mount -t ext4 -o ro /dev/vda /node
mount -t proc proc /node/proc
mount -t sysfs sysfs /node/sys
mount -t cgroup2 cgroup2 /node/sys/fs/cgroup
mount -t devtmpfs devtmpfs /node/dev
for directory in run var/lib var/log; do mount -t tmpfs -o mode=755 tmpfs /node/$directory; done
ip link set lo up
ip link set eth0 up
. "/node/etc/boot-$emulated_watchdog"
