#!/usr/bin/env bash
# configure_image.sh ROOT KEY.pub: add the lab's configuration to a Debian root file system. All machines share it: the kernel's
# command line names the machine (systemd.hostname=), and the MAC address of each interface names its network.
set -euo pipefail
root=$1 key=$2
put() { mkdir -p "$root$(dirname "$1")"; cat > "$root$1"; }

install -D -m 600 "$key" "$root/root/.ssh/authorized_keys"
put /etc/fstab <<'E'
LABEL=root / ext4 defaults,noatime 0 1
none /laboratory hostfs ro,/laboratory,nofail 0 0
E
rm -f "$root/etc/hostname" "$root/etc/machine-id"; : > "$root/etc/machine-id"
chroot "$root" passwd -q -d root
printf 'PermitRootLogin yes\nPermitEmptyPasswords yes\nUseDNS no\n' | put /etc/ssh/sshd_config.d/laboratory.conf

# The interface 52:54:00:NN:00:MM belongs to network NN and machine MM, and gets the address 10.77.NN.MM.
nets=(adm hb1 hb2 bus san1 san2)
machines=([1]=c1 [2]=c2 [3]=shelf [4]=client)
{ echo 127.0.0.1 localhost
  for m in "${!machines[@]}"; do echo "10.77.0.$m ${machines[m]}"; done
  echo 10.77.0.254 switch; } | put /etc/hosts
for n in "${!nets[@]}"; do
  for m in "${!machines[@]}"; do
    mac=$(printf '52:54:00:%02x:00:%02x' "$n" "$m")
    printf '[Match]\nMACAddress=%s\n[Link]\nName=%s\n' "$mac" "${nets[n]}" | put "/etc/systemd/network/10-$n-$m.link"
    printf '[Match]\nMACAddress=%s\n[Network]\nAddress=10.77.%s.%s/24\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' "$mac" "$n" "$m" |
      put "/etc/systemd/network/10-$n-$m.network"
  done
done

# Only the cluster may activate arrays and volumes on the shared disks.
echo 'AUTO -all' | put /etc/mdadm/mdadm.conf
put /etc/lvm/lvmlocal.conf <<'E'
global { system_id_source = "uname" }
activation { auto_activation_volume_list = [] }
devices { global_filter = [ "a|^/dev/md|", "r|.*|" ] }
E
sed -i 's/^\([[:space:]]*\)#* *event_activation = .*/\1event_activation = 0/' "$root/etc/lvm/lvm.conf"
echo softdog | put /etc/modules-load.d/watchdog.conf
rm -f "$root"/etc/modprobe.d/*watchdog*
put /etc/iscsi/iscsid.conf <<'E'
iscsid.startup = /bin/systemctl start iscsid.socket
node.startup = manual
node.session.timeo.replacement_timeout = 20
node.conn[0].timeo.login_timeout = 5
node.conn[0].timeo.logout_timeout = 5
node.conn[0].timeo.noop_out_interval = 2
node.conn[0].timeo.noop_out_timeout = 2
node.session.err_timeo.abort_timeout = 5
node.session.err_timeo.lu_reset_timeout = 5
node.session.err_timeo.tgt_reset_timeout = 5
node.session.initial_login_retry_max = 4
node.session.cmds_max = 128
node.session.queue_depth = 32
node.session.xmit_thread_priority = -20
node.session.iscsi.InitialR2T = No
node.session.iscsi.ImmediateData = Yes
node.session.iscsi.FirstBurstLength = 262144
node.session.iscsi.MaxBurstLength = 16776192
node.conn[0].iscsi.MaxRecvDataSegmentLength = 262144
E
# Give the shelf's disks stable names, /dev/shelf/d0 and so on. The shelf reports these names as the SCSI model.
echo 'SUBSYSTEM=="block", ENV{DEVTYPE}=="disk", ATTRS{vendor}=="LIO-ORG*", ATTRS{model}=="d[0-9]*", PROGRAM="/bin/sh -c '\''set -- $$(cat /sys$env{DEVPATH}/device/model); echo $$1'\''", SYMLINK+="shelf/%c"' |
  put /etc/udev/rules.d/90-shelf.rules

# A takeover would have to wait for the programs that udev runs at every change of an array (mdadm, lvm, blkid).
for rules in 63-md-raid-arrays 64-md-raid-assembly 69-lvm; do ln -sfn /dev/null "$root/etc/udev/rules.d/$rules.rules"; done
echo 'SUBSYSTEM=="block", KERNEL=="sd*|md*|dm-*|drbd*", OPTIONS+="nowatch"' | put /etc/udev/rules.d/99-quiet.rules

# udev must not read a device that queues its I/O: the worker would hang, and so would everything that waits for udev.
echo 'SUBSYSTEM=="block", KERNEL=="dm-*", ENV{DM_NAME}=="front-*", ENV{DM_UDEV_DISABLE_DISK_RULES_FLAG}="1", ENV{DM_UDEV_DISABLE_OTHER_RULES_FLAG}="1", OPTIONS+="nowatch"' |
  put /etc/udev/rules.d/56-front.rules

# At boot, udev looks only at disks and network interfaces. All other devices would double the time of a boot.
printf '[Service]\nExecStart=\nExecStart=udevadm trigger --action=add --subsystem-match=net --subsystem-match=block --sysname-match=ubd* --sysname-match=vec* --sysname-match=lo\n' |
  put /etc/systemd/system/systemd-udev-trigger.service.d/laboratory.conf

# At boot, each machine runs the steps for its role.
put /usr/local/sbin/laboratory-start <<'E'
#!/bin/bash
# Shared directories of the host (laboratory.share=PATH) appear under the same path. Changes stay in this machine's memory.
i=0
for word in $(cat /proc/cmdline); do
  case $word in laboratory.share=*)
    path=${word#*=}; under=/run/laboratory/share$i
    mkdir -p "$path" $under/{host,work,top}
    mount -t hostfs -o ro,/share$i none $under/host &&
      mount -t tmpfs none $under/top && mkdir $under/top/{up,work} &&
      mount -t overlay -o lowerdir=$under/host,upperdir=$under/top/up,workdir=$under/top/work none "$path"
    i=$((i + 1)) ;;
  esac
done
case $(hostname) in
  shelf) exec /usr/local/sbin/shelf-export ;;
  c1 | c2) echo "InitiatorName=iqn.2000-01.lab:$(hostname)" > /etc/iscsi/initiatorname.iscsi
     grep -q laboratory.shelf /proc/cmdline || exit 0
     for try in $(seq 60); do
       iscsiadm -m discovery -t st -p 10.77.3.3 >/dev/null 2>&1 && iscsiadm -m node -p 10.77.3.3 --login >/dev/null && break
       sleep 0.5
     done ;;
  client) echo "InitiatorName=iqn.2000-01.lab:client" > /etc/iscsi/initiatorname.iscsi ;;
esac
E
# The shelf exports each disk to both controllers, as a SCSI disk with persistent reservations.
put /usr/local/sbin/shelf-export <<'E'
#!/bin/bash
set -e
mkdir -p /var/target/pr /etc/target/pr # Without these, a change of a reservation succeeds but reports an error.
modprobe -a target_core_mod target_core_iblock iscsi_target_mod
core=/sys/kernel/config/target/core/iblock_0
target=/sys/kernel/config/target/iscsi/iqn.2000-01.lab:shelf/tpgt_1
mkdir -p $core $target/np/10.77.3.3:3260
n=0
for disk in /dev/ubd[b-i]; do
  name=d$n
  mkdir -p $core/$name $target/lun/lun_$n
  echo udev_path=$disk > $core/$name/control
  echo $disk > $core/$name/udev_path
  echo 1 > $core/$name/enable
  echo "5e1f000$n" > $core/$name/wwn/vpd_unit_serial
  echo 1 > $core/$name/attrib/emulate_model_alias 2>/dev/null || true
  ln -s $core/$name $target/lun/lun_$n/$name
  n=$((n + 1))
done
for a in authentication=0 generate_node_acls=1 demo_mode_write_protect=0 cache_dynamic_acls=1; do
  echo ${a#*=} > $target/attrib/${a%=*}
done
echo 1 > $target/enable
E
chmod 755 "$root"/usr/local/sbin/*
put /etc/systemd/system/laboratory.service <<'E'
[Unit]
Description=Set up this machine for its role in the storage lab
After=network-online.target
Wants=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/laboratory-start
[Install]
WantedBy=multi-user.target
E
# Forward the socket that fence_laboratory uses to the fence device on the host.
put /etc/systemd/system/laboratory-power.service <<'E'
[Unit]
Description=Connection to the fence device
After=network.target
[Service]
RuntimeDirectory=laboratory
RuntimeDirectoryPreserve=yes
ExecStart=/usr/bin/socat UNIX-LISTEN:/run/laboratory/power,fork,unlink-early TCP:10.77.0.254:7000,connect-timeout=5
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
E
chroot "$root" systemctl -q enable systemd-networkd ssh laboratory laboratory-power iscsid.socket
idle=()
for unit in open-iscsi iscsid multipathd rtslib-fb-targetctl target nfs-server nfs-blkmap rpc-statd rpcbind drbd sbd mdmonitor lvm2-monitor \
  nbd-server nvmefc-boot-connections nvmf-autoconnect corosync pacemaker logd postgresql dlm lvmlockd lvmlocks watchdog; do
  [ ! -e "$root/lib/systemd/system/$unit.service" ] || idle+=($unit.service)
done
for timer in "$root"/lib/systemd/system/*.timer; do idle+=("${timer##*/}"); done
chroot "$root" systemctl -q disable "${idle[@]}" 2>/dev/null || :
printf '[Journal]\nStorage=persistent\nSystemMaxUse=50M\n' | put /etc/systemd/journald.conf.d/laboratory.conf

# Link the kernel's modules to where modprobe finds them.
mkdir -p "$root/lib/modules"
for version in "$root"/usr/lib/uml/modules/*; do
  ln -sfn "../uml/modules/${version##*/}" "$root/usr/lib/modules/${version##*/}"
  chroot "$root" depmod "${version##*/}"
done

# Mask what would only slow down the first boot.
for unit in systemd-random-seed systemd-update-utmp systemd-pstore systemd-binfmt apparmor keyboard-setup console-setup ifupdown-pre networking \
  systemd-udev-settle e2scrub_reap nbd-server getty@tty1 serial-getty@ttyS0; do ln -sfn /dev/null "$root/etc/systemd/system/$unit.service"; done
ln -sfn /dev/null "$root/etc/systemd/system/getty.target"
touch "$root/etc/.updated" "$root/var/.updated"

# `systemctl enable` must not also call update-rc.d, which reloads systemd several times.
ln -sfn /bin/true "$root/lib/systemd/systemd-sysv-install"

# systemd runs all generators at each reload, which takes seconds in these machines. Only fstab's and NFS's are needed.
mkdir -p "$root/etc/systemd/system-generators"
for generator in "$root"/lib/systemd/system-generators/*; do
  case $generator in *fstab* | *nfs* | *rpc*) ;; *) ln -sfn /dev/null "$root/etc/systemd/system-generators/${generator##*/}" ;; esac
done
