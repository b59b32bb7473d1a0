"""Defines where the files of an installation go on the machine, for `quorate setup` and the Debian package.

These are the links for commands, manual pages, completions and agents, and the systemd units. In all functions, `root`
is the machine's root directory or a directory with a machine image, and `prefix` is the prefix of the installation on
that machine (a virtual environment, /usr/local, or the package's /usr/lib/quorate).
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import msgspec

from ..invocation import COMMANDS, DAEMONS

OWN_COMMANDS = ("quorate", "quorate-arbiter", "quorate-witness")
SBIN = Path("/usr/sbin")  # agents call commands here by absolute path, and fence agents are searched here
AGENTS = Path("/usr/lib/ocf/resource.d")
OWN_PROVIDER = "quorate"
DAEMONS_OF_DEBIAN, DAEMONS_ELSEWHERE = (
    Path("/usr/lib/pacemaker"),
    Path("/usr/libexec/pacemaker"),
)  # where pcs and crmsh call Pacemaker's daemons
UNITS = Path("/etc/systemd/system")
RESTARTS = Path(
    "/etc/needrestart/restart.d"
)  # scripts that needrestart runs instead of `systemctl restart`, named after the unit
UNITS_OF_PACKAGES = (
    Path("/lib/systemd/system"),
    Path("/usr/lib/systemd/system"),
)  # a unit of the same name in LOCAL_UNIT_DIR would override these
ALIAS = "pacemaker.service"
SHARED = (
    "share/man/man8",
    "share/bash-completion/completions",
    "share/fish/vendor_completions.d",
    "share/dbus-1/system.d",
)
ZSH = "share/zsh/site-functions"
ZSH_OF_DEBIAN = "share/zsh/vendor-completions"
MARK = "# Written by `quorate setup`; `quorate setup --remove` deletes it.\n"
_TEST_ONLY_AGENTS = frozenset({"fence_laboratory"})
_PROGRAM = re.compile(r"^(Exec\w+=)/usr/sbin/", re.MULTILINE)


class Symlink(msgspec.Struct, frozen=True):
    """A symbolic link that the installation creates."""

    place: Path  # The path of the link.
    target: Path
    command: str = ""  # The command that it belongs to.

    @property
    def is_contested(self) -> bool:
        """Return whether another package may own this path.

        That is so for the commands of Pacemaker and Corosync, and for the agents of their providers.
        """
        is_foreign = self.place.is_relative_to(AGENTS) and self.place.parent.name != OWN_PROVIDER
        return is_foreign or self.command in COMMANDS or self.command in DAEMONS or self.command == ALIAS


class Unit(msgspec.Struct, frozen=True):
    """A systemd unit file: its path and its content."""

    place: Path
    text: str


def inside(root: Path, path: Path) -> Path:
    """Return where `path` is in the image at `root`."""
    return root / path.relative_to("/")


def links(installed: Path, root: Path = Path("/")) -> list[Symlink]:
    """Return the links that an installation needs.

    Files that are already at their final path, as after a pip installation for the system's Python, need none.
    """
    all_links = (
        link
        for make_links in (
            _command_links,
            _daemon_links,
            _shared_file_links,
            _agent_links,
            _needrestart_links,
            _pacemaker_alias_links,
        )
        for link in make_links(installed, root)
    )
    return [link for link in all_links if link.place != link.target]


def _command_links(installed: Path, root: Path) -> Iterator[Symlink]:
    for name in (*OWN_COMMANDS, *COMMANDS):
        if inside(root, installed / "bin" / name).exists():
            yield Symlink(SBIN / name, installed / "bin" / name, name)


def _daemon_links(installed: Path, root: Path) -> Iterator[Symlink]:
    """Yield the links that stand in for Pacemaker's daemons. They point to the command launcher, which dispatches on
    the name it is called by.
    """
    program = installed / "bin" / "crm_attribute"
    if inside(root, program).exists():
        directory = DAEMONS_OF_DEBIAN if _is_debian(root) else DAEMONS_ELSEWHERE
        for name in DAEMONS:
            yield Symlink(directory / name, program, name)


def _is_debian(root: Path) -> bool:
    return inside(root, Path("/etc/debian_version")).exists()


def _shared_file_links(installed: Path, root: Path) -> Iterator[Symlink]:
    zsh = ZSH_OF_DEBIAN if _is_debian(root) else ZSH
    for source, destination in (*((directory, directory) for directory in SHARED), (ZSH, zsh)):
        for name in _names(inside(root, installed / source)):
            yield Symlink(
                Path("/usr") / destination / name,
                installed / source / name,
                name.removesuffix(".gz").split(".")[0].lstrip("_"),
            )


def _agent_links(installed: Path, root: Path) -> Iterator[Symlink]:
    own = installed / "share" / "quorate"
    for name in _names(inside(root, own / "fence")):
        if name.startswith("fence_") and name not in _TEST_ONLY_AGENTS:
            yield Symlink(SBIN / name, own / "fence" / name)
    for provider in _names(inside(root, own / "ocf/resource.d")):
        directory = own / "ocf/resource.d" / provider
        for name in _names(inside(root, directory)):
            if os.access(inside(root, directory / name), os.X_OK):
                yield Symlink(AGENTS / provider / name, directory / name)


def _needrestart_links(installed: Path, root: Path) -> Iterator[Symlink]:
    directory = installed / "share/quorate/needrestart"
    for name in _names(inside(root, directory)):
        yield Symlink(RESTARTS / name, directory / name, name.removesuffix(".service"))


def _pacemaker_alias_links(installed: Path, root: Path) -> Iterator[Symlink]:
    """Yield the link that makes pacemaker.service an alias of quorate.service.

    crmsh and published guides use that name to query, start and stop the cluster.
    """
    packaged = UNITS_OF_PACKAGES[-1]
    own = UNITS if (inside(root, installed) / "lib/systemd/system/quorate.service").exists() else packaged
    yield Symlink(packaged / ALIAS, own / "quorate.service", ALIAS)


def _names(directory: Path) -> list[str]:
    try:
        return sorted(entry.name for entry in directory.iterdir() if not entry.name.startswith((".", "__")))
    except FileNotFoundError:
        return []


SERIAL_LINES = "SupplementaryGroups=dialout\n"


def units(installed: Path, root: Path = Path("/")) -> list[Unit]:
    """Return the systemd units, rewritten to call the programs of this installation by absolute path."""
    source = inside(root, installed / "lib/systemd/system")
    lines = _group_of_serial_lines(root)
    return [
        Unit(
            UNITS / name,
            MARK + _PROGRAM.sub(rf"\g<1>{installed}/bin/", (source / name).read_text()).replace(SERIAL_LINES, lines),
        )
        for name in _names(source)
    ]


def _group_of_serial_lines(root: Path) -> str:
    """Return the unit line that adds the group of serial devices, or "" if there is no such group.

    systemd does not start a service whose group is missing, and `dialout` is the name only on systems like Debian and
    Fedora.
    """
    try:
        groups = {
            line.partition(":")[0] for line in inside(root, Path("/etc/group")).read_text(errors="replace").splitlines()
        }
    except OSError:
        return SERIAL_LINES
    group = next((name for name in ("dialout", "uucp") if name in groups), "")
    return f"SupplementaryGroups={group}\n" if group else ""


# How a node is started on this machine: by systemd if it runs and knows the unit, else by hand.


UNIT = "quorate.service"


def has_systemd() -> bool:
    return os.path.isdir("/run/systemd/system") and shutil.which("systemctl") is not None


def start_command() -> str:
    """Return the command with which the user starts a node on this machine."""
    if has_systemd() and any((directory / UNIT).exists() for directory in (UNITS, *UNITS_OF_PACKAGES)):
        return "systemctl enable --now quorate"
    return "quorate run"
