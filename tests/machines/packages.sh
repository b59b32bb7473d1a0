#!/bin/sh
# packages.sh rpm: ensure that this machine can build RPM packages.
# packages.sh managers: ensure that it has the real dnf and zypper, for the tests of `quorate update`.
# packages.sh ansible: ensure that it has ansible-core.
# packages.sh machines: ensure that it can build the virtual machines of `make demo ONLY=confinement`.
# packages.sh podman: ensure that it can build and run the containers of `make soak ONLY=bundles`.
# packages.sh qemu: ensure that it can build and run the virtual machines of `make soak ONLY=watchdog-drivers`.
# packages.sh modules: ensure that it has modprobe, with which `make soak ONLY=predictions PART=defects` looks for kernel modules.
# packages.sh splits: ensure that it has the fence agent and the C compiler of `make soak ONLY=splits PART=pauses`.
# packages.sh keepalived: ensure that it has keepalived, besides what the lab's nodes need.
# packages.sh parity: ensure that it has the peers of `make soak ONLY=parity`, besides what the lab's nodes need.
# packages.sh emulators: ensure that it has the emulated fence devices of `make soak ONLY=parity`, and their agents' helper programs.
# packages.sh workloads: ensure that it has the programs of `make bench ONLY=workloads`, besides the peers of `make soak ONLY=parity`.
# packages.sh booth: unpack booth into build/booth, and ensure that it has what the lab's nodes need.
# packages.sh daemons: unpack ntpd, BIND and HAProxy into build/daemons, and ensure that it has what the lab's nodes need.
# packages.sh remoted: unpack pacemaker-remoted into build/remoted, and ensure that it has what the lab's nodes need.
# packages.sh all: ensure that it has every program without which a test of `make test-all` is skipped. CI calls this.
# packages.sh [--optional] [ENGINE]: ensure that it has what the lab's nodes need: the stock resource agents, the demo's
# web server, and the tools that the agents and the lab call.
#
# Missing packages are installed if the user is root and the system has apt-get. Otherwise the script prints the command
# to run and fails. With --optional it succeeds instead, and the tests that need these packages are skipped.
optional=
[ "${1:-}" != --optional ] || { optional=$1; shift; }
engine=${1:-heartbeat}
PATH=$PATH:/usr/sbin:/sbin

installer=
for each in apt-get dnf zypper pacman; do
    [ -n "$installer" ] || ! command -v $each >/dev/null || installer=$each
done
missing=
unpacked=
need() { # FILE-OR-COMMAND, then its package for apt-get, dnf, zypper and pacman ("-" if there is none)
    case $1 in /*) [ -e "$1" ] ;; *) command -v "$1" >/dev/null ;; esac && return
    case $installer in dnf) package=$3 ;; zypper) package=$4 ;; pacman) package=$5 ;; *) package=$2 ;; esac
    case " - $missing " in *" $package "*) ;; *) missing="$missing $package" ;; esac
}
need_managers() {
    need rpmbuild rpm rpm-build rpm-build -
    need createrepo_c createrepo-c createrepo_c createrepo_c -
    need dnf dnf - - -
    need zypper zypper - - -
    need dpkg-scanpackages dpkg-dev - - -
    need gpg gpg gnupg2 gpg2 gnupg
    need gpg-agent gpg-agent gnupg2 gpg2 gnupg
    unpacked="$unpacked dnf-plugins"
}
need_peers() {
    need corosync corosync corosync corosync -
    need pacemakerd pacemaker pacemaker pacemaker -
    need /usr/sbin/crm_mon pacemaker-cli-utils pacemaker-cli pacemaker-cli -
    need /usr/sbin/crm crmsh - crmsh -
    need corosync-qdevice corosync-qdevice corosync-qdevice corosync-qdevice -
    need corosync-qnetd corosync-qnetd corosync-qnetd corosync-qnetd -
    need /usr/sbin/sbd sbd sbd sbd -
    need keepalived keepalived keepalived keepalived keepalived
    need /usr/sbin/fence_ipmilan fence-agents fence-agents-all fence-agents -
    need /lib/systemd/systemd systemd - - -
    need dbus-daemon dbus - - -
    need tmux tmux tmux tmux tmux
    need mkfs.ext4 e2fsprogs e2fsprogs e2fsprogs e2fsprogs
}
need_booth() {
    unpacked="$unpacked booth"
}
need_test_tools() {
    need prometheus prometheus - - prometheus
    need spin spin - - - # tests/model
    need gcc gcc gcc gcc gcc
    need /usr/include/stdlib.h libc6-dev glibc-devel glibc-devel glibc
    need ansible-playbook ansible-core ansible-core ansible-core ansible-core
    need_managers
}
need_patroni() {
    need /usr/lib/postgresql postgresql postgresql-server postgresql-server postgresql
    need patroni patroni patroni patroni patroni
    need /usr/lib/python3/dist-packages/psycopg2 python3-psycopg2 python3-psycopg2 python3-psycopg2 python-psycopg2
}

need_all() { # Some of these tests have Debian's paths.
    need_test_tools
    need_peers
    need_booth
    unpacked="$unpacked pacemaker3"
    need pcs pcs pcs - -
    need ipmi_sim openipmi - - -
    need ipmitool ipmitool ipmitool ipmitool ipmitool
    need etcd etcd-server - - -
    need_patroni
    need mariadbd mariadb-server - - -
    need /usr/lib/galera/libgalera_smm.so galera-4 - - -
    need rsync rsync rsync rsync rsync
    need lsof lsof lsof lsof lsof
    need strace strace strace strace strace
    need gdb gdb gdb gdb gdb
    need chromium chromium - chromium chromium
    need certutil libnss3-tools nss-tools mozilla-nss-tools nss
    need dbus-daemon dbus dbus-daemon dbus-1 dbus
    need dbus-send dbus dbus-tools dbus-1 dbus
    need systemd-analyze systemd systemd systemd systemd
    need modprobe kmod kmod kmod kmod
    need zsh zsh zsh zsh zsh
    need fish fish fish fish fish
    need groff groff-base groff-base groff groff
    need mmdebstrap mmdebstrap - - -
    need ssh-keygen openssh-client - - -
    need gpg gpg gnupg2 gpg2 gnupg
    need gpg-agent gpg-agent gnupg2 gpg2 gnupg
}
unpack() { # a directory below build/, then the packages to unpack into it
    directory=$(dirname "$0")/../../build/$1
    shift
    [ ! -d "$directory/usr" ] && [ "$installer" = apt-get ] && [ "$(id -u)" = 0 ] || return 0
    (
        mkdir -p "$directory" && cd "$directory" || exit
        apt-get download -qq "$@" || { apt-get update -qq && apt-get download -qq "$@"; } || exit # The lists may be old.
        for file in *.deb; do dpkg-deb -x "$file" . || exit; done
    ) >/dev/null 2>&1 || echo "These packages could not be downloaded, so their tests are skipped: $*"
}
# Debian does not install dnf's plug-ins beside zypper, nor booth's agent without Pacemaker. So they are only unpacked.
unpack_packages() {
    case $unpacked in *dnf-plugins*) unpack dnf-plugins dnf-plugins-core ;; esac
    case $unpacked in *booth*) unpack booth booth booth-pacemaker ;; esac
    case $unpacked in *remoted*) unpack remoted pacemaker-remote ;; esac # An installed one would listen on the host.
    case $unpacked in *daemons*) # An installed ntpsec would replace the host's time service.
        unpack daemons ntpsec bind9 haproxy $(apt-get -s install --no-install-recommends ntpsec bind9 haproxy 2>/dev/null |
            awk '$1 == "Inst" && $2 ~ /lib/ { print $2 }') ;;
    esac
    case $unpacked in *pacemaker3*)
        sh "$(dirname "$0")/pacemaker3.sh" || echo "Pacemaker 3 could not be unpacked, so its tests are skipped." ;;
    esac
}
if [ "$engine" = rpm ]; then
    need rpmbuild rpm rpm-build rpm-build -
elif [ "$engine" = managers ]; then
    need_managers
elif [ "$engine" = ansible ]; then
    need ansible-playbook ansible-core ansible-core ansible-core ansible-core
elif [ "$engine" = splits ]; then
    need /usr/sbin/fence_ipmilan fence-agents fence-agents-all fence-agents -
    need gcc gcc gcc gcc gcc
    need /usr/include/stdlib.h libc6-dev glibc-devel glibc-devel glibc
elif [ "$engine" = modules ]; then
    need modprobe kmod kmod kmod kmod
elif [ "$engine" = emulators ]; then
    need ipmi_sim openipmi - - -
    need ipmitool ipmitool - - -
    need snmpset snmp - - -
    need /usr/lib/python3/dist-packages/requests python3-requests - - -
    need ssh openssh-client - - -
    need dropbear dropbear-bin - - -
    need virsh libvirt-clients - - -
    need libvirtd libvirt-daemon - - -
    need fence_xvm fence-virt - - -
    need fence_virtd fence-virtd - - -
    need /usr/lib/python3/dist-packages/libvirt.py python3-libvirt - - -
elif [ "$engine" = qemu ]; then
    need qemu-system-x86_64 qemu-system-x86 - - -
    need /usr/share/doc/busybox-static busybox-static - - -
    need depmod kmod - - -
    need zstd zstd - - -
    need mkfs.ext4 e2fsprogs - - -
elif [ "$engine" = podman ]; then
    need mmdebstrap mmdebstrap - - -
    need podman podman - - -
    need crun crun - - -
elif [ "$engine" = machines ]; then
    need mmdebstrap mmdebstrap - - -
    need mkfs.ext4 e2fsprogs - - -
    need ip iproute2 - - -
else
    agents=resource-agents
    ! grep -qi ubuntu /etc/os-release 2>/dev/null || agents='resource-agents-base resource-agents-extra' # Ubuntu splits the package
    need /usr/lib/ocf/resource.d/heartbeat/IPaddr2 "$agents" resource-agents resource-agents resource-agents
    need /usr/lib/ocf/resource.d/pacemaker/Dummy pacemaker-resource-agents - - -
    need nginx nginx-light nginx nginx nginx
    need ip iproute2 iproute iproute2 iproute2
    need arping iputils-arping iputils iputils iputils
    need ping iputils-ping iputils iputils iputils
    need ps procps procps-ng procps procps-ng
    need fuser psmisc psmisc psmisc psmisc
    need nft nftables nftables nftables nftables
    need curl curl curl curl curl
    need nsenter util-linux util-linux util-linux util-linux
    [ "$(id -u)" = 0 ] || need newuidmap uidmap shadow-utils shadow shadow
    [ "$engine" != corosync ] || need corosync corosync corosync corosync -
    [ "$engine" != keepalived ] || need keepalived keepalived keepalived keepalived keepalived
    if [ "$engine" = parity ]; then
        need_peers
        need /usr/lib/postgresql postgresql - - -
        need gcc gcc gcc gcc gcc # The clock of a paused guest is a preloaded library.
        need /usr/include/stdlib.h libc6-dev glibc-devel glibc-devel glibc
    fi
    [ "$engine" != booth ] || need_booth
    [ "$engine" != daemons ] || unpacked="$unpacked daemons"
    [ "$engine" != remoted ] || unpacked="$unpacked remoted"
    [ "$engine" != all ] || need_all
    if [ "$engine" = patroni ]; then
        need_patroni
        /usr/bin/python3 -I -c 'import ensurepip' 2>/dev/null || need ensurepip python3-venv - - -
    fi
    if [ "$engine" = services ]; then # bench/stock_services.py has Debian's paths
        need apache2 apache2 - - -
        need redis-server redis-server - - -
        need /usr/lib/postgresql postgresql - - -
        need mariadbd mariadb-server - - -
        need haproxy haproxy - - -
        need modprobe kmod - - -
        need /lib/systemd/systemd systemd - - -
        need pacemakerd pacemaker - - -
        need /usr/sbin/crm_mon pacemaker-cli-utils - - -
    fi
    if [ "$engine" = workloads ]; then # bench/workloads has Debian's paths
        need_peers
        need /usr/lib/postgresql postgresql - - -
        need mariadbd mariadb-server - - -
        need /usr/lib/galera/libgalera_smm.so galera-4 - - -
        need rsync rsync - - -
        need lsof lsof - - -
        need redis-server redis-server - - -
        need rabbitmq-server rabbitmq-server - - -
        need smbd samba - - -
        need podman podman - - -
        need crun crun - - -
        need bc bc - - -
        need xmllint libxml2-utils - - -
        need modprobe kmod - - -
        for library in psycopg2 pymysql redis pika smbc; do
            need /usr/lib/python3/dist-packages/$library python3-$library - - -
        done
    fi
    [ -z "$optional" ] || need_test_tools
fi
[ -n "$missing" ] || { unpack_packages; exit 0; }

case $installer in
apt-get) install="apt-get install --no-install-recommends$missing" ;;
dnf | zypper) install="$installer install$missing" ;;
pacman) install="pacman -S$missing" ;;
*) install= ;;
esac
if [ "$(id -u)" != 0 ] || [ "$installer" != apt-get ]; then
    if [ "$optional" = --optional ]; then
        echo "Tests that need these packages, or root, are skipped:$missing."
        exit 0
    fi
    sudo=
    [ "$(id -u)" = 0 ] || sudo='sudo '
    if [ -n "$install" ]; then
        echo "Packages are missing. Type this, then the same make command again: $sudo$install" >&2
    else
        echo "Please install by your system's package manager what Debian calls:$missing" >&2
    fi
    exit 1
fi

echo "Installing distribution packages:$missing"
export DEBIAN_FRONTEND=noninteractive
# A package that starts its service at installation must not do so here: the cluster starts it, in its nodes only.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod 755 $policy
    trap 'rm -f $policy' EXIT INT TERM
fi
log=$(mktemp)
dpkg_options=
[ "$engine" != all ] || dpkg_options=-oDpkg::Options::=--force-unsafe-io # A machine for CI need not survive a power cut.
if ! { apt-get update -qq && apt-get install -y -qq --no-install-recommends $dpkg_options $missing; } >"$log" 2>&1; then
    tail -5 "$log" >&2
    rm -f "$log"
    echo "apt-get could not install:$missing" >&2
    exit 1
fi
rm -f "$log"
unpack_packages
# These services are for the nodes, and must not start when this host boots.
for service in nginx corosync corosync-qdevice corosync-qnetd pacemaker pcsd sbd prometheus apache2 redis-server mariadb \
    haproxy keepalived etcd postgresql openipmi fence_virtd rabbitmq-server smbd nmbd samba-ad-dc; do
    case $service in pcsd) package=pcs ;; fence_virtd) package=fence-virtd ;; ?mbd | samba-*) package=samba ;; *) package=$service ;; esac
    case $missing in
    *$package*) [ -d /run/systemd/system ] && systemctl disable --quiet $service 2>/dev/null ;;
    esac
done
exit 0
