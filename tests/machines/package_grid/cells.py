"""The grid's table: what apt does, against the state of the node on which it runs.

Source: Debian Policy, "Package maintainer scripts and installation procedure"; dh_installsystemd(1); needrestart(1).
A reinstallation calls the maintainer scripts with the same arguments as an upgrade.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

from tests.machines.grids.cell import BaseCell
from tests.machines.installation.containers import PACKAGES

State = Literal["active", "standby", "maintenance"]  # A node in maintenance has the services.
Engine = Literal["heartbeat", "corosync"]

_APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --option Dpkg::Use-Pty=0"
_QUIET_APT = f"NEEDRESTART_SUSPEND=1 {_APT}"
_STACK_FILE = f"{PACKAGES}/${{STACK}}_*.deb"  # STACK is the name of the cluster's package and unit.
_PYTHON = ("python3", "python3-minimal", "python3.11", "python3.11-minimal", "libpython3.11-minimal")
_COROSYNC = ("corosync", "libcpg4", "libknet1")


@dataclass(frozen=True, kw_only=True)
class Change:
    """The scripts that an administrator runs on one node. `script` comes first, and `second_script` after a reboot."""

    script: str
    packages: tuple[str, ...] = ()  # These are downloaded for it.
    reboots: bool = False
    second_script: str = ""
    undo: str = ""  # This runs on a standby after the verdict, for the sake of the next cell.


def _format_install(*packages: str, apt: str = _QUIET_APT) -> str:
    return f"{apt} install --reinstall {' '.join(f'{PACKAGES}/{package}_*.deb' for package in packages)}"


def _reinstall(*packages: str, then: str = "", times: int = 1, apt: str = _QUIET_APT) -> Change:
    return Change(script="\n".join([_format_install(*packages, apt=apt), then] * times), packages=packages)


CHANGES = {
    # The managed services. Their scripts replace the running binary, restart the unit, and stop it.
    "nginx": replace(_reinstall("nginx", "nginx-common"), undo="systemctl stop nginx"),
    "haproxy": _reinstall("haproxy"),
    "postgresql": _reinstall("postgresql-15", "postgresql-common"),
    # A first installation enables the unit and starts it.
    "new-haproxy": Change(
        script=f"""cp /etc/haproxy/haproxy.cfg .; {_QUIET_APT} purge haproxy
install -D haproxy.cfg /etc/haproxy/haproxy.cfg
{_format_install("haproxy")} --option Dpkg::Options::=--force-confold""",
        packages=("haproxy",),
        undo="systemctl disable --now haproxy",
    ),
    # The files of running monitors. One installation would seldom meet a monitor.
    "resource-agents": _reinstall("resource-agents", times=2),
    "fence-agents": _reinstall("fence-agents"),
    # What lies beneath the daemons. The scripts of systemd and libc6 re-execute systemd.
    "python": _reinstall(*_PYTHON),
    "systemd": _reinstall("systemd", "libsystemd-shared", "libsystemd0"),
    "dbus": _reinstall("dbus", "dbus-daemon", "libdbus-1-3", then="systemctl restart dbus"),
    "corosync-package": _reinstall(*_COROSYNC),
    "pacemaker": _reinstall("pacemaker", "pacemaker-cli-utils"),  # After a migration, this is the former stack.
    # needrestart restarts each unit that has loaded the library.
    "needrestart": _reinstall("libc6", apt=f"NEEDRESTART_MODE=a {_APT}"),
    # The cluster's own package.
    "stack": Change(script=f"{_QUIET_APT} install --reinstall {_STACK_FILE}"),
    "interrupted": Change(script=f"dpkg --unpack {_STACK_FILE}; sleep 10; dpkg --configure --pending"),
    "unpacked-reboot": Change(
        script=f"dpkg --unpack {_STACK_FILE}", reboots=True, second_script="dpkg --configure --pending"
    ),
    "removed": Change(
        script=f"{_QUIET_APT} remove $STACK",
        reboots=True,
        # Pacemaker's removal has taken its commands with it, and quorate's has given them back to Pacemaker.
        second_script=f"""sleep 10; {_QUIET_APT} install {_STACK_FILE}; systemctl enable --now $STACK
if [ $STACK = pacemaker ]; then {_format_install("pacemaker-cli-utils")}; else quorate import switch; fi""",
    ),
}
DOWNLOADS = tuple(sorted({package for change in CHANGES.values() for package in change.packages}))


@dataclass(frozen=True)
class Cell(BaseCell):
    change_name: str
    state: State
    role: Literal["dc", "member"]
    engine: Engine = "heartbeat"  # Pacemaker plays all cells on one site.
    is_quick: bool = False

    @property
    def change(self) -> Change:
        return CHANGES[self.change_name]

    @property
    def name(self) -> str:
        return f"{self.change_name}.{self.state}.{self.role}.{self.engine}"

    @property
    def tags(self) -> tuple[str, ...]:
        return ("quick",) if self.is_quick else ()


# Every change meets an active node, and every kind of change each state and role. They are played in this order, which
# seldom moves the services, and puts last what leaves its mark on a node.
_ROWS = (
    Cell("haproxy", "active", "dc", is_quick=True),
    Cell("postgresql", "active", "dc", is_quick=True),
    Cell("nginx", "active", "dc"),
    Cell("resource-agents", "active", "dc"),
    Cell("systemd", "active", "dc"),
    Cell("dbus", "active", "dc", is_quick=True),
    Cell("postgresql", "standby", "member"),
    Cell("new-haproxy", "standby", "member"),
    Cell("postgresql", "maintenance", "dc"),
    Cell("pacemaker", "active", "dc"),
    Cell("fence-agents", "active", "member"),
    Cell("python", "active", "member"),
    Cell("systemd", "maintenance", "member"),
    Cell("nginx", "standby", "dc"),
    Cell("corosync-package", "active", "member"),
    Cell("needrestart", "active", "member"),
    Cell("interrupted", "active", "dc"),
    Cell("stack", "maintenance", "member"),
    Cell("stack", "standby", "dc"),
    Cell("unpacked-reboot", "active", "member"),
    Cell("removed", "active", "dc"),
    Cell("corosync-package", "standby", "member", "corosync"),
    Cell("corosync-package", "maintenance", "dc", "corosync"),
    Cell("corosync-package", "active", "dc", "corosync"),
    Cell("pacemaker", "active", "member", "corosync"),
    Cell("stack", "active", "member", "corosync"),
    Cell("needrestart", "active", "dc", "corosync"),
    Cell("needrestart", "standby", "member", "corosync"),
    Cell("removed", "active", "member", "corosync"),
)
CELLS = {cell.name: cell for cell in _ROWS}
