"""A configuration in a file: read when first needed, written back after each change.

It is written in place, because whoever gave it may read on through a descriptor that is open (pcs does); the whole new
text is on the disk beside it until that is done. The file may be a pipe (`crm_mon_no_validation` gives CIB_file so): it
is read once and never sought in. The name `-` stands for standard input, which is only read.

Access control lists count only for a user that CIB_user names: who runs a command on a file of his own may read and
write it anyway.
"""

from __future__ import annotations

import os
import socket
import time

from lxml import etree

from quorate.model.cib import Cib, CibError, Operation, apply, query
from quorate.model.cib.acl import readable
from quorate.model.messages import protocol

from ..failure import CommandFailed, Exit, errno_text
from ..invocation import INPUT_BYTES_MAX, STDIN, Invocation, bounded, is_packed, private, unpacked
from .searching import limited


class OfflineBackend:
    live = False

    def __init__(self, call: Invocation, path: str, groups: tuple[str, ...] = (), *, shadow: str = "") -> None:
        """Make the backend for a file. `groups`: of CIB_user. `shadow`: the name of the shadow configuration that the file holds."""
        self._call = call
        self.path = path
        self._shadow = shadow
        self._acting = call.environ.get("CIB_user") or None
        self._groups = groups
        self._cib: Cib | None = None
        self._damaged = ""
        self._is_packed = False

    def close(self) -> None:
        self._cib = None

    def local_node(self) -> str:
        """The name of this node, as Pacemaker's tools do without a cluster: the name given for agents, else the host's."""
        return self._call.environ.get("OCF_RESKEY_CRM_meta_on_node") or socket.gethostname()

    def _document(self) -> Cib:
        if self._cib is None:
            data = self._read()
            self._is_packed = is_packed(data)
            self._cib = self._parse(self._unpacked(data) if self._is_packed else data)
        return self._cib

    def _read(self) -> bytes:
        if self.path == STDIN:
            data = self._call.read_input()
            self._call.read_input = lambda: data  # for who opens it once more
            return data
        try:
            with open(self.path, "rb") as file:
                return bounded(file, self.path)
        except FileNotFoundError:
            if self._shadow:
                raise CommandFailed(
                    Exit.NOSUCH,
                    f"There is no shadow configuration {self._shadow} (CIB_shadow): {self.path} does not exist",
                ) from None
            raise CommandFailed(
                Exit.DISCONNECT, f"There is no configuration file {self.path} (from CIB_file)"
            ) from None

    def _visible(self) -> Cib:
        """What the user that CIB_user names may read; else all."""
        document = self._document()
        if self._acting is None:
            return document
        shown = readable(document, self._acting, self._groups, int(self._call.wall()))
        if shown is None:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, errno_text(Exit.INSUFFICIENT_PRIV))
        return shown

    def _unpacked(self, data: bytes) -> bytes:
        try:
            text = unpacked(data, self.path)
        except OSError as error:
            raise CommandFailed(Exit.CONFIG, str(error)) from None
        if len(text) > INPUT_BYTES_MAX:
            raise CommandFailed(
                Exit.CONFIG, f"{self.path} is larger than {INPUT_BYTES_MAX // 2**20} MiB when it is unpacked"
            )
        return text

    def _parse(self, data: bytes) -> Cib:
        """Parse the file's CIB. A damaged file may be looked at as far as it can be read, with a warning; it is never written over."""
        try:
            return Cib.parse(data)
        except CibError as error:
            parser = etree.XMLParser(recover=True, resolve_entities=False, no_network=True, load_dtd=False)
            root = etree.fromstring(data, parser) if data.strip() and b"<!DOCTYPE" not in data else None
            if root is None or root.tag != "cib" or root.find("configuration") is None:
                raise CommandFailed(Exit.CONFIG, f"{self.path}: {error}") from None
            self._call.error(f"warning: {self.path}: {error}; showing what can be read")
            self._damaged = str(error)
            return Cib.parse(etree.tostring(root))

    def cib(self) -> Cib:
        return self._visible().copy()

    def query(
        self, *, section: str | None = None, xpath: str | None = None, no_children: bool = False, pretty: bool = True
    ) -> bytes | None:
        try:
            document = self._visible()
            return limited(
                lambda: query(document, section=section, xpath=xpath, no_children=no_children, pretty=pretty)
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
        cib = self._document()
        if self.path == STDIN:
            raise CommandFailed(
                Exit.CONFIG, "a configuration from standard input (CIB_file=-) is only read; name a file to change it"
            )
        if self._damaged:
            raise CommandFailed(Exit.CONFIG, f"{self.path}: {self._damaged}; a damaged file is not changed")
        if self._is_packed:
            raise CommandFailed(
                Exit.CONFIG,
                f"{self.path} is compressed, and is only read; unpack it to change it: bunzip2 -k {self.path}",
            )
        written = time.strftime("%a %b %e %H:%M:%S %Y", time.localtime(self._call.wall()))
        outcome = apply(
            cib,
            Operation(
                kind=kind,
                section=section,
                xpath=xpath,
                xml=xml,
                allow_create=allow_create,
                force=forced,
                written=written,
                client=self._call.name,
                user=self._acting,
                groups=self._groups,
                at=int(self._call.wall()),
                writer=self._acting or self._call.user or self._call.environ.get("USER") or "root",
                origin=self.local_node(),
            ),
        )
        if outcome.rc:
            raise CommandFailed(outcome.rc, outcome.message)
        if outcome.changed:
            self._write(cib.serialize(pretty=True))

    def _write(self, data: bytes) -> None:
        if os.path.exists(self.path) and not os.path.isfile(self.path):
            with open(self.path, "wb", opener=private) as file:
                file.write(data)
            return
        if os.path.exists(self.path):
            os.close(
                private(self.path, os.O_RDONLY)
            )  # refuses another user's link before anything is put beside its target
        spare = f"{os.path.realpath(self.path)}.{os.urandom(4).hex()}.tmp"  # what is left to the user where the power fails in between
        _write_through(spare, "xb", data)
        _write_through(self.path, "r+b" if os.path.exists(self.path) else "wb", data)
        os.unlink(spare)

    def status(self, *, cib: bool = True) -> protocol.StatusReply:
        """A status that has only what the document says."""
        document = self._visible()
        return protocol.StatusReply(serial=0, cib=document.serialize() if cib else None, node=self.local_node())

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
        raise _no_cluster()

    def attributes(self, name: str, *, node: str | None = None) -> tuple[protocol.AttributeValue, ...]:
        raise _no_cluster()

    def request(self, kind: str, *, timeout: float = 30.0, **fields: object) -> protocol.Reply:
        raise _no_cluster()


def _write_through(path: str, mode: str, data: bytes) -> None:
    with open(path, mode, opener=private) as file:
        file.write(data)
        file.truncate()
        file.flush()
        os.fsync(file.fileno())


def _no_cluster() -> CommandFailed:
    return CommandFailed(Exit.DISCONNECT, "This needs a running cluster; CIB_file or CIB_shadow is set")
