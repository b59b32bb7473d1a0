"""Backends through which a command reads and writes the CIB: the live cluster, or a file (CIB_file, CIB_shadow).

If both variables are set, the command works on CIB_shadow, and CIB_file stands in for the cluster that the shadow
configuration belongs to. CIB_user names the user whose permissions apply.

Both backends implement one protocol, so every administrative action in `tools/commands` is written only once. On a
file, an operation that needs a running cluster (fencing, waiting, cleanup) raises CommandFailed(102).
"""

from __future__ import annotations

import grp
import os
import pwd
from typing import Protocol

from quorate.model.cib import Cib
from quorate.model.files import is_plain_file_name
from quorate.model.messages import protocol

from ..client import run_dir
from ..failure import CommandFailed, Exit
from ..invocation import STDIN, Invocation

_ADMIN_SHADOW_DIR = "/var/lib/pacemaker/cib"
_LEGACY_SHADOW_DIR = "/var/lib/quorate/shadow"  # from quorate's first releases; files there are still used
_ADMINISTRATORS = ("root", "hacluster")
_TIMEOUT_MS_MAX = 2**31 - 1  # the longest wait that poll(2) accepts


class Backend(Protocol):
    """Access to a CIB and, if it is live, to its cluster. Every method raises CommandFailed with Pacemaker's exit code."""

    live: bool  # whether a running cluster is behind it, rather than a file

    def local_node(self) -> str:
        """Return the name of this node, or "" if it cannot be determined."""

    def cib(self) -> Cib:
        """Return a copy of the whole CIB, which the caller may modify."""

    def query(
        self, *, section: str | None = None, xpath: str | None = None, no_children: bool = False, pretty: bool = True
    ) -> bytes | None:
        """Return the requested XML, or None if nothing matches."""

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
        """Execute one CIB operation (see `model.cib.KINDS`) atomically."""

    def status(self, *, cib: bool = True, all_incidents: bool = False) -> protocol.StatusReply:
        """Return the state that is not in the CIB: fencing history, heartbeat links, warnings, and permissions to run
        resources and fence. `all_incidents` asks for the whole incident record instead of its summary.
        """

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
        """Set a transient node attribute, or delete it if `value` is None."""

    def attributes(self, name: str, *, node: str | None = None) -> tuple[protocol.AttributeValue, ...]:
        """Return the values of a transient attribute. `node` is None for this node and "" for all nodes."""

    def request(self, kind: str, *, timeout: float = 30.0, **fields: object) -> protocol.Reply:
        """Send any other request of `model.messages.protocol`. `kind` names its type, such as "fence".

        A request id is generated if that type needs one.
        """

    def close(self) -> None: ...


def is_offline(call: Invocation) -> bool:
    return bool(call.environ.get("CIB_file") or call.environ.get("CIB_shadow"))


def _shadow_dirs(call: Invocation) -> tuple[str, ...]:
    """Return the directories that may hold shadow configurations. New ones are created in the first, which Pacemaker
    also uses.
    """
    configured_dir = call.environ.get("CIB_shadow_dir")
    if configured_dir:
        return (call.resolve_path(configured_dir),)
    try:
        account = pwd.getpwuid(os.geteuid())
        name, home = account.pw_name, account.pw_dir
    except KeyError:
        name, home = call.environ.get("USER", ""), ""
    home = call.environ.get("HOME") or home
    default_dir = (
        os.path.join(home, ".cib") if name not in _ADMINISTRATORS and home.startswith("/") else _ADMIN_SHADOW_DIR
    )
    return (default_dir, _LEGACY_SHADOW_DIR)


def shadow_path(call: Invocation, name: str) -> str:
    """Return the path at which a shadow configuration exists or would be created. Refuse a name that escapes the
    directory.
    """
    file_name = f"shadow.{name}"
    if not name or name.startswith(".") or not is_plain_file_name(file_name):
        raise CommandFailed(Exit.USAGE, f"{name!r} cannot be the name of a shadow configuration")
    candidates = [os.path.join(directory, file_name) for directory in _shadow_dirs(call)]
    return next((path for path in candidates if os.path.exists(path)), candidates[0])


def shadow_names(call: Invocation) -> list[str]:
    """Return the sorted names of all shadow configurations."""
    names: set[str] = set()
    for directory in _shadow_dirs(call):
        try:
            names.update(name.removeprefix("shadow.") for name in os.listdir(directory) if name.startswith("shadow."))
        except OSError:  # the directory is missing or belongs to another user, so it has nothing usable
            continue
    return sorted(names)


def _acting_user(call: Invocation) -> str:
    """Return the user whose permissions apply: the caller, or CIB_user if the caller is an administrator."""
    cib_user = call.environ.get("CIB_user", "")
    return cib_user if cib_user and call.user in ("", *_ADMINISTRATORS) else call.user


def acl_user(call: Invocation) -> str:
    """Return the user whose ACLs limit what the command reads, or "" if there is none. An unnamed user is a number."""
    if is_offline(call):
        return call.environ.get("CIB_user", "")
    try:
        return _acting_user(call) or pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        return str(os.geteuid())


def groups_of(user: str) -> tuple[str, ...]:
    """Return the groups of a local user, for ACLs that are granted to groups."""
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


def open_backend(call: Invocation, *, timeout_ms: int = 0) -> Backend:
    """Return the backend that the command's environment selects.

    Unless `timeout_ms` is 0, a running cluster has that long to answer all of the command's requests.
    """
    if is_offline(call):
        from .offline import OfflineBackend

        shadow, cib_user = call.environ.get("CIB_shadow"), call.environ.get("CIB_user")
        groups = groups_of(cib_user) if cib_user else ()
        if shadow:
            return OfflineBackend(call, shadow_path(call, shadow), groups, shadow=shadow)
        name = call.environ["CIB_file"]
        return OfflineBackend(call, name if name == STDIN else call.resolve_path(name), groups)
    from .live import LiveBackend

    user = _acting_user(call)
    groups = () if user in ("", *_ADMINISTRATORS) else groups_of(user)
    # If set, `manager_transport` is an existing connection to the node's main daemon, so no socket is needed.
    directory = "" if call.manager_transport is not None else run_dir(call.environ)
    return LiveBackend(
        directory,
        client=call.name,
        user=user,
        groups=groups,
        transport=call.manager_transport,
        argv=call.args,
        shell_words=call.shell_words,
        time_limit_seconds=min(timeout_ms, _TIMEOUT_MS_MAX) / 1000 or None,
        warn=call.print_error,
    )
