# Stand-ins with the names, dependencies and contested paths of the upstream spec files. The scripts are in Lua, because
# the test's root has no shell. Where upstream's call systemctl for pacemaker.service, these log what that name leads to.
%global __os_install_post %{nil}
%global _buildshell /bin/bash
%define log() io.open("/scripts.log", "a"):write("%1 ", posix.readlink("/etc/systemd/system/pacemaker.service") or "unmasked", "\\n"):close()
%define wait() if posix.stat("/pause-in-%1") then io.open("/paused", "w"):close() posix.sleep(60) end

Name: pacemaker
Version: 3.0.0
Release: 1
Summary: x
License: MIT
BuildArch: noarch
Requires: resource-agents, corosync >= 2.0.0, pacemaker-cli = 3.0.0-1, pacemaker-libs = 3.0.0-1
Provides: pcmk-cluster-manager = 3.0.0-1
# The stand-in for pcs has the bounds of both the newest pcs and that of RHEL 9.
Provides: pcmk-cluster-manager = 2.1.10-1
%description

%define stand_in() %package -n %1\
Summary: x
%define no_files() %description -n %1\
%files -n %1

%stand_in pacemaker-cli
Requires: pacemaker-libs = 3.0.0-1, procps-ng
Recommends: pcmk-cluster-manager = 3.0.0-1
%description -n pacemaker-cli
%stand_in pacemaker-libs
Requires: pacemaker-schemas = 3.0.0-1
%no_files pacemaker-libs
%stand_in pacemaker-remote
Requires: pacemaker-cli = 3.0.0-1
%no_files pacemaker-remote
%stand_in pcs
Requires: pacemaker >= 3.0.0, pacemaker-cli >= 3.0.0, pcmk-cluster-manager >= 3.0.0
Requires: pcmk-cluster-manager < 3.0.0
%no_files pcs
%stand_in crmsh
Requires: pacemaker
%description -n crmsh
%stand_in corosync
%description -n corosync
%stand_in quorate
%description -n quorate
%stand_in intruder
%description -n intruder
%stand_in pacemaker-schemas
%no_files pacemaker-schemas
%stand_in resource-agents
%no_files resource-agents
%stand_in procps-ng
%no_files procps-ng

%install
for file in usr/sbin/{pacemakerd,cibadmin,crm,corosync,corosync-cfgtool,crm_ticket} usr/libexec/pacemaker/pacemaker-based \
    usr/lib/ocf/resource.d/pacemaker/{ping,remote,controld} usr/lib/systemd/system/{pacemaker,corosync}.service \
    etc/sysconfig/pacemaker usr/lib/quorate/bin/no-python; do
    mkdir -p %{buildroot}/$(dirname $file)
    printf '\177ELF' >%{buildroot}/$file
done
echo script >%{buildroot}/usr/sbin/crm

%post -p <lua>
%log post
%wait post

%preun -p <lua>
%log preun
%wait preun

%postun -n pacemaker-cli -p <lua>
%wait postun

%files
%config(noreplace) /etc/sysconfig/pacemaker
/usr/sbin/pacemakerd
/usr/libexec/pacemaker/pacemaker-based
/usr/lib/systemd/system/pacemaker.service
/usr/lib/ocf/resource.d/pacemaker/controld
/usr/lib/ocf/resource.d/pacemaker/remote

%files -n pacemaker-cli
/usr/sbin/cibadmin
%dir /usr/lib/ocf/resource.d/pacemaker
/usr/lib/ocf/resource.d/pacemaker/ping

%files -n crmsh
/usr/sbin/crm

%files -n corosync
/usr/sbin/corosync
/usr/sbin/corosync-cfgtool
/usr/lib/systemd/system/corosync.service

%files -n quorate
/usr/lib/quorate/bin/no-python

%files -n intruder
/usr/sbin/crm_ticket
