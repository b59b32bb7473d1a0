"""Where a command reads and writes: the live cluster, or a CIB in a file (CIB_file, CIB_shadow).

A shadow configuration counts before CIB_file, which then stands for the cluster behind it. CIB_user names the user whose
permissions count. One protocol for both, so that every administrative action in `tools/commands` is written once. What only a running
cluster can do (fencing, waiting, cleaning up) raises CommandFailed(102) offline.
"""

from __future__ import annotations

import grp
import os
import pwd
from typing import Protocol

from quorate.model.cib import Cib
from quorate.model.files import is_name
from quorate.model.messages import protocol

from ..client import run_dir
from ..failure import CommandFailed, Exit
from ..invocation import STDIN, Invocation

_SHADOWS_OF_ADMINISTRATORS = "/var/lib/pacemaker/cib"
_SHADOWS_BEFORE = "/var/lib/quorate/shadow"  # of quorate's first releases: what lies there is still used
_ADMINISTRATORS = ("root", "hacluster")


class Backend(Protocol):
    """All methods raise CommandFailed with Pacemaker's exit code."""

    live: bool

    def local_node(self) -> str:
        """Name of this node ("" when it cannot be known)."""

    def cib(self) -> Cib:
        """The whole document, the caller's own copy."""

    def query(
        self, *, section: str | None = None, xpath: str | None = None, no_children: bool = False, pretty: bool = True
    ) -> bytes | None:
        """The XML asked for; None when there is no such thing."""

    def change(
        self,
        kind: str,
        *,
        section: str | None = None,
        xpath: str | None = None,
        xml: bytes | None = None,
        allow_create: bool = False,
        forced: bool = False,
    ) -> None:
        """One CIB operation (`model.cib.KINDS`), all or nothing."""

    def status(self, *, cib: bool = True) -> protocol.StatusReply:
        """Facts that are not in the CIB: fencing history, links, banners, rights."""

    def set_attribute(
        self,
        name: str,
        value: str | None,
        *,
        node: str | None = None,
        set_type: str = "instance_attributes",
        set_id: str | None = None,
        pattern: bool = False,
        private: bool = False,
        delay_ms: int = 0,
    ) -> None:
        """A transient node attribute; value None deletes."""

    def attributes(self, name: str, *, node: str | None = None) -> tuple[protocol.AttributeValue, ...]:
        """Values of a transient attribute; node None: this node, "": all nodes."""

    def request(self, kind: str, *, timeout: float = 30.0, **fields: object) -> protocol.Reply:
        """Any other request of `model.messages.protocol` by its tag. Ids are added where the request has one."""

    def close(self) -> None: ...


def is_offline(call: Invocation) -> bool:
    return bool(call.environ.get("CIB_file") or call.environ.get("CIB_shadow"))


def _shadow_dirs(call: Invocation) -> tuple[str, ...]:
    """Where shadow configurations may lie; new ones are made in the first place, which is Pacemaker's."""
    given = call.environ.get("CIB_shadow_dir")
    if given:
        return (call.path(given),)
    try:
        account = pwd.getpwuid(os.geteuid())
        name, home = account.pw_name, account.pw_dir
    except KeyError:
        name, home = call.environ.get("USER", ""), ""
    home = call.environ.get("HOME") or home
    own = (
        os.path.join(home, ".cib")
        if name not in _ADMINISTRATORS and home.startswith("/")
        else _SHADOWS_OF_ADMINISTRATORS
    )
    return (own, _SHADOWS_BEFORE)


def shadow_path(call: Invocation, name: str) -> str:
    """The file of a shadow configuration, or where it would be made. Names that leave the directory are refused."""
    file = f"shadow.{name}"
    if not name or name.startswith(".") or not is_name(file):
        raise CommandFailed(Exit.USAGE, f"{name!r} cannot be the name of a shadow configuration")
    places = [os.path.join(directory, file) for directory in _shadow_dirs(call)]
    return next((place for place in places if os.path.exists(place)), places[0])


def shadow_names(call: Invocation) -> list[str]:
    """All shadow configurations that there are."""
    found: set[str] = set()
    for directory in _shadow_dirs(call):
        try:
            found.update(name.removeprefix("shadow.") for name in os.listdir(directory) if name.startswith("shadow."))
        except OSError:  # no directory, or another user's: no shadow configuration that could be used
            continue
    return sorted(found)


def _acting_user(call: Invocation) -> str:
    """Whose permissions count: the caller's, or those of CIB_user, which only an administrator may name."""
    named = call.environ.get("CIB_user", "")
    return named if named and call.user in ("", *_ADMINISTRATORS) else call.user


def groups_of(user: str) -> tuple[str, ...]:
    """The groups of a user of this machine, for permissions given to groups."""
    try:
        ids = os.getgrouplist(user, pwd.getpwnam(user).pw_gid)
    except KeyError:
        return ()
    return tuple(name for id in ids if (name := _group_name(id)) is not None)


def _group_name(id: int) -> str | None:
    try:
        return grp.getgrgid(id).gr_name
    except KeyError:
        return None


def open_backend(call: Invocation) -> Backend:
    if is_offline(call):
        from .offline import OfflineBackend

        shadow, acting = call.environ.get("CIB_shadow"), call.environ.get("CIB_user")
        groups = groups_of(acting) if acting else ()
        if shadow:
            return OfflineBackend(call, shadow_path(call, shadow), groups, shadow=shadow)
        name = call.environ["CIB_file"]
        return OfflineBackend(call, name if name == STDIN else call.path(name), groups)
    from .live import LiveBackend

    user = _acting_user(call)
    groups = () if user in ("", *_ADMINISTRATORS) else groups_of(user)
    directory = "" if call.wire is not None else run_dir(call.environ)
    return LiveBackend(directory, client=call.name, user=user, groups=groups, wire=call.wire, words=call.args)
