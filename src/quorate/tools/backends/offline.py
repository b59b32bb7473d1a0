"""The backend for a CIB in a file. The file is read when first needed and written back after each change.

The file is rewritten in place, because the caller may keep reading it through an open descriptor (pcs does). Until that
write is complete, a full copy of the new text is kept on disk next to it. The file may be a pipe
(some scripts pass CIB_file that way), so it is read once, without seeking. The name `-` means standard
input, which is read-only.

ACLs apply only if CIB_user names a user: anyone who runs a command on their own file can read and write that file
anyway.
"""

from __future__ import annotations

import os
import socket
import time
from pathlib import Path

from lxml import etree

from quorate.base import directories
from quorate.model.cib import Cib, CibError, Operation, apply, query
from quorate.model.cib.acl import readable_copy
from quorate.model.messages import protocol

from ..failure import CommandFailed, Exit, errno_text
from ..invocation import INPUT_BYTES_MAX, STDIN, Invocation, decompress_bzip2, is_bzip2, private_opener, read_bounded
from .searching import run_with_timeout


class OfflineBackend:
    """The `Backend` that works on a CIB file or a shadow configuration."""

    live = False

    def __init__(self, call: Invocation, path: str, groups: tuple[str, ...] = (), *, shadow: str = "") -> None:
        """Create the backend for the file at `path`.

        `groups` are the groups of CIB_user. `shadow` is the name of the shadow configuration, if the file holds one.
        """
        self._call = call
        self.path = path
        self._shadow = shadow
        self._acl_user = call.environ.get("CIB_user") or None
        self._groups = groups
        self._cib: Cib | None = None
        self._parse_error = ""
        self._is_compressed = False

    def close(self) -> None:
        self._cib = None

    def local_node(self) -> str:
        """Return the node name that is passed to agents, or else the host name, as Pacemaker's tools do without a
        cluster.
        """
        return self._call.environ.get("OCF_RESKEY_CRM_meta_on_node") or socket.gethostname()

    def _full_cib(self) -> Cib:
        if self._cib is None:
            data = self._read()
            self._is_compressed = is_bzip2(data)
            self._cib = self._parse(self._decompress(data) if self._is_compressed else data)
        return self._cib

    def _read(self) -> bytes:
        if self.path == STDIN:
            data = self._call.read_input()
            self._call.read_input = lambda: data  # in case the command opens another backend
            return data
        try:
            with open(self.path, "rb") as file:
                return read_bounded(file, self.path)
        except FileNotFoundError:
            if self._shadow:
                raise CommandFailed(
                    Exit.NOSUCH,
                    f"There is no shadow configuration {self._shadow} (CIB_shadow): {self.path} does not exist",
                ) from None
            raise CommandFailed(
                Exit.DISCONNECT, f"There is no configuration file {self.path} (from CIB_file)"
            ) from None

    def _visible_cib(self) -> Cib:
        """Return the part of the CIB that CIB_user may read, or the whole CIB if CIB_user is not set."""
        full_cib = self._full_cib()
        if self._acl_user is None:
            return full_cib
        readable_cib = readable_copy(full_cib, self._acl_user, self._groups, int(self._call.wall_clock()))
        if readable_cib is None:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, errno_text(Exit.INSUFFICIENT_PRIV))
        return readable_cib

    def _decompress(self, data: bytes) -> bytes:
        try:
            text = decompress_bzip2(data, self.path)
        except OSError as error:
            raise CommandFailed(Exit.CONFIG, str(error)) from None
        if len(text) > INPUT_BYTES_MAX:
            raise CommandFailed(
                Exit.CONFIG, f"{self.path} is larger than {INPUT_BYTES_MAX // 2**20} MiB when it is unpacked"
            )
        return text

    def _parse(self, data: bytes) -> Cib:
        """Parse the file's CIB. A damaged file is read as far as possible, with a warning, and is never overwritten."""
        try:
            return Cib.parse(data)
        except CibError as error:
            parser = etree.XMLParser(recover=True, resolve_entities=False, no_network=True, load_dtd=False)
            root = etree.fromstring(data, parser) if data.strip() and b"<!DOCTYPE" not in data else None
            if root is None or root.tag != "cib" or root.find("configuration") is None:
                raise CommandFailed(Exit.CONFIG, f"{self.path}: {error}") from None
            self._call.print_error(f"warning: {self.path}: {error}; showing what can be read")
            self._parse_error = str(error)
            return Cib.parse(etree.tostring(root))

    def cib(self) -> Cib:
        return self._visible_cib().copy()

    def query(
        self, *, section: str | None = None, xpath: str | None = None, no_children: bool = False, pretty: bool = True
    ) -> bytes | None:
        try:
            visible_cib = self._visible_cib()
            return run_with_timeout(
                lambda: query(visible_cib, section=section, xpath=xpath, no_children=no_children, pretty=pretty)
            )
        except CibError as error:
            raise CommandFailed(Exit.NOSUCH, str(error)) from None
        except ValueError as error:
            raise CommandFailed(Exit.USAGE, str(error)) from None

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
        cib = self._full_cib()
        if self.path == STDIN:
            raise CommandFailed(
                Exit.CONFIG, "a configuration from standard input (CIB_file=-) is read-only; name a file to change it"
            )
        if self._parse_error:
            raise CommandFailed(Exit.CONFIG, f"{self.path}: {self._parse_error}; a damaged file is not changed")
        if self._is_compressed:
            raise CommandFailed(
                Exit.CONFIG,
                f"{self.path} is compressed, and is read-only; unpack it to change it: bunzip2 -k {self.path}",
            )
        timestamp = time.strftime("%a %b %e %H:%M:%S %Y", time.localtime(self._call.wall_clock()))
        outcome = apply(
            cib,
            Operation(
                kind=kind,
                section=section,
                xpath=xpath,
                xml=xml,
                allow_create=allow_create,
                force=forced,
                written_at=timestamp,
                client=self._call.name,
                user=self._acl_user,
                groups=self._groups,
                acl_time=int(self._call.wall_clock()),
                writer=self._acl_user or self._call.user or self._call.environ.get("USER") or "root",
                origin=self.local_node(),
            ),
        )
        if outcome.rc:
            raise CommandFailed(outcome.rc, outcome.message)
        if outcome.changed:
            self._write(cib.serialize(pretty=True))

    def _write(self, data: bytes) -> None:
        if os.path.exists(self.path) and not os.path.isfile(self.path):
            with open(self.path, "wb", opener=private_opener) as file:
                file.write(data)
            return
        if os.path.exists(self.path):
            # `private_opener` refuses a symlink of another user. Check that before writing next to the link's target.
            os.close(private_opener(self.path, os.O_RDONLY))
        # the user can recover from this copy after a power failure
        recovery_path = f"{os.path.realpath(self.path)}.{os.urandom(4).hex()}.tmp"
        _write_and_sync(recovery_path, "xb", data)
        directory = Path(recovery_path).parent
        directories.sync_if_supported(directory)
        _write_and_sync(self.path, "r+b" if os.path.exists(self.path) else "wb", data)
        os.unlink(recovery_path)
        directories.sync_if_supported(directory)

    def status(self, *, cib: bool = True, all_incidents: bool = False) -> protocol.StatusReply:
        """Return a status that contains only the CIB and the node name."""
        visible_cib = self._visible_cib()
        return protocol.StatusReply(serial=0, cib=visible_cib.serialize() if cib else None, node=self.local_node())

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
        raise _no_cluster_error()

    def attributes(self, name: str, *, node: str | None = None) -> tuple[protocol.AttributeValue, ...]:
        raise _no_cluster_error()

    def request(self, kind: str, *, timeout: float = 30.0, **fields: object) -> protocol.Reply:
        raise _no_cluster_error()


def _write_and_sync(path: str, mode: str, data: bytes) -> None:
    with open(path, mode, opener=private_opener) as file:
        file.write(data)
        file.truncate()
        file.flush()
        os.fsync(file.fileno())


def _no_cluster_error() -> CommandFailed:
    return CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
