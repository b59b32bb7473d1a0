# The spec for `make rpm`. packages/rpm/build.py prepares the files and fills in the fields between at-signs.
# The programs have the same names on all distributions. Package names that differ are listed here as alternatives.
%bcond_with system_libraries
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

Name: quorate
Version: @VERSION@
Release: @RELEASE@
Summary: High-availability cluster stack
Group: System/Daemons
License: GPL-2.0-or-later AND GPL-2.0-only AND LGPL-2.1-or-later AND 0BSD
Packager: @MAINTAINER@@HOMEPAGE@
# Each extension module is loaded only by its own Python version. rpm would require the build machine's Python.
AutoReqProv: no
%if %{with system_libraries}
BuildArch: noarch
Requires: python3 >= @FIRST@, @LIBRARIES@
%else
Requires: @PYTHONS@
# SUSE has the interpreter in python311-base, but the module sqlite3 in python311. The arbiters need that module.
Requires: @SUSE_LIBRARIES@
Requires: libc.so.6(GLIBC_2.28)(64bit)
%endif
Requires: iproute, nftables, psmisc, resource-agents
# Red Hat's name, SUSE's name
Requires: (shadow-utils or shadow)
Requires: (procps-ng or procps)
Recommends: iputils
# semodule and restorecon, where the machine has an SELinux policy
Requires: (policycoreutils if selinux-policy)
Recommends: (fence-agents-ipmilan or fence-agents)
Suggests: quorate-arbiter, corosync, keepalived
@BUNDLED@

%description
Nodes watch each other, agree on the members of the cluster and run services.
A lost node is switched off (fencing) before others take over its services.

Configuration, agents and commands are those of Pacemaker. Installed beside
Pacemaker, it leaves Pacemaker's commands in their place and helps to move the
cluster while its services run (quorate import).

%package arbiter
Summary: Lock service and witness for high-availability clusters
Group: System/Daemons
BuildArch: noarch
Requires: quorate = %{version}-%{release}
Requires(post): (shadow-utils or shadow)

%description arbiter
For a machine that is no node of the clusters: it decides which side of a
divided cluster continues. The lock service lends a lock to one side; the
witness also holds the nodes' power switches.

%package pacemaker
Summary: Lets quorate stand in for the packages of Pacemaker
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
# pcs reads the schemas. The agents need the shell functions of resource-agents, and ps and top.
Requires: quorate, (pacemaker-schemas if pcs), resource-agents, (procps-ng or procps)
# SUSE has no such package before Pacemaker 3.
Recommends: pacemaker-schemas
# The newest pcs requires version 3.0.0, and that of RHEL 9 a lower one. No minimum within 2.1 excludes 2.1.99.
# Release 0 satisfies no package that requires one exact build of Pacemaker.
Provides: pacemaker = 2.1.99-0, pacemaker-cli = 2.1.99-0, pcmk-cluster-manager = 2.1.99-0
Provides: pacemaker = 3.0.0-0, pacemaker-cli = 3.0.0-0, pcmk-cluster-manager = 3.0.0-0, pacemaker-ticket-support = 2.0
# With Obsoletes, an ordinary update would replace a running Pacemaker.
Conflicts: pacemaker, pacemaker-cli

%description pacemaker
Pacemaker's command names and the agents ocf:pacemaker:*, so that pcs, crmsh
and other packages that require Pacemaker stay installed without it.

Do not install it by hand where Pacemaker runs: removing Pacemaker stops the
node's services. "quorate import switch" swaps the packages safely.

%install
cp -a @TREES@ %{buildroot}

%files -f @LISTS@/quorate
%defattr(-,root,root)

%files arbiter -f @LISTS@/quorate-arbiter
%defattr(-,root,root)

%files pacemaker -f @LISTS@/quorate-pacemaker
%defattr(-,root,root)

# The scripts are those of the Debian packages, and are called with dpkg's arguments.
%pre
@WRITABLE@
[ "$1" -gt 1 ] || exit 0
# The script that runs last must know whether this is an upgrade, and from which version. rpm does not tell it.
mkdir -p @STATE@
ls -d @PREFIX@/lib/python3/site-packages/quorate-*.dist-info | sed 's/.*quorate-\(.*\)\.dist-info/\1/' >@STATE@/upgraded
set -- upgrade
@prerm@

%posttrans
former=$(cat @STATE@/upgraded 2>/dev/null || true)
rm -rf @STATE@
@CHOOSE@
set -- configure "$former"
@postinst@

%preun
[ "$1" = 0 ] || exit 0
@WRITABLE@
set -- remove
@prerm@

%postun
[ "$1" != 0 ] || [ ! -d /run/systemd/system ] || systemctl daemon-reload

# These triggers run when a package with the same file names, or a Python, is installed or removed. They go by package
# name, because a file trigger for several files does not always run. A newly installed fapolicyd gets quorate's rule.
%triggerin -- fapolicyd, quorate-pacemaker, pacemaker, pacemaker-cli, pacemaker-remote, corosync, crmsh, resource-agents, python3, python3.11, python3.12, python3.13, python3.14, python3.15, python311-base, python312-base, python313-base, python314-base, python315-base
@CHOOSE@
set -- triggered
@postinst@

%triggerpostun -- quorate-pacemaker, pacemaker, pacemaker-cli, pacemaker-remote, corosync, crmsh, resource-agents, python3, python3.11, python3.12, python3.13, python3.14, python3.15, python311-base, python312-base, python313-base, python314-base, python315-base
@CHOOSE@
set -- triggered
@postinst@

%pre arbiter
@WRITABLE@

%post arbiter
set -- configure
@arbiter-postinst@

%preun arbiter
[ "$1" = 0 ] || exit 0
@WRITABLE@
set -- remove
@arbiter-prerm@

%postun arbiter
[ "$1" != 0 ] || [ ! -d /run/systemd/system ] || systemctl daemon-reload

%changelog
* @DATE@ @MAINTAINER@ - @VERSION@-@RELEASE@
- Package the upstream release. Its changes are in /usr/share/doc/quorate/CHANGELOG.md.
