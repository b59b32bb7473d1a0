"""The socket on which `quorate console open` requests a login link.

Root may request one for any user, and members of haclient only for themselves. Each connection carries one request and
one reply, as frames (`frames`). Each user has their own connection quota, so a user who keeps connections open locks
nobody else out.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import pwd
import socket
import ssl
from pathlib import Path

import msgspec

from quorate.base.frames import frame, read
from quorate.host.listening import place_of
from quorate.host.places import Places
from quorate.host.sockets.admission import ConnectionQuota, is_root
from quorate.host.sockets.credentials import GROUP, group_id, is_in_group, peer_of
from quorate.host.web.names import address_of, names_of
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, LOGIN
from quorate.model.messages.visits import Open, Opened
from quorate.model.settings import Settings
from quorate.model.state.console import AUTHORITY_FILE, CERTIFICATE
from quorate.model.untrusted import decode_json

from .judge import Authenticator, looked_up

QUESTION_BYTES_MAX = 4096
QUESTION_SECONDS = 10.0
RC_PERMISSION, RC_UNAVAILABLE = 4, 69


class LoginSocket:
    """Issues login links to local users, who are identified by the peer credentials of their connection."""

    def __init__(self, judge: Authenticator, chosen: Settings, where: Places) -> None:
        self._judge, self._chosen, self._where = judge, chosen, where
        self._connections: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(LOGIN.limits[CONNECTIONS])

    async def connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = writer.get_extra_info("socket")
        _, uid, _ = peer_of(connection)
        evicted = self._connections.add(writer, 0 if is_root(uid) else uid)
        try:
            if evicted is not writer:
                if evicted is not None:
                    evicted.transport.abort()
                async with asyncio.timeout(QUESTION_SECONDS):
                    question = decode_json(await read(reader, QUESTION_BYTES_MAX), Open)
                answer = msgspec.json.encode(await self._answer(question, connection))
                writer.write(frame(answer))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The client disconnected, is too slow, or is of another release.
        finally:
            self._connections.remove(writer)
            with contextlib.suppress(OSError):
                writer.close()

    async def _answer(self, question: Open, connection: socket.socket) -> Opened:
        _, uid, gid = peer_of(connection)
        is_trusted = is_root(uid)
        is_member = not is_trusted and is_in_group(connection, gid, await looked_up(group_id, GROUP))
        if not LOGIN.allows(Role.ROOT if is_trusted else Role.RESTRICTED if is_member else Role.OTHER, question):
            return Opened(rc=RC_PERMISSION, problem=f"only root and members of {GROUP} may open the console")
        own = "root" if uid == 0 else await looked_up(_name_of, uid)
        user = question.user or own
        if not is_trusted and user != own:
            return Opened(
                rc=RC_PERMISSION, problem=f"{own} may open the console for himself only; root may for everybody"
            )
        if not self._judge.book().key:
            return Opened(
                rc=RC_UNAVAILABLE, problem="the cluster has not given this console its keys yet; try again in a moment"
            )
        try:
            base, fingerprint, authority = self._place()
        except (OSError, ValueError) as error:
            return Opened(rc=RC_UNAVAILABLE, problem=f"the console does not listen yet: {error}")
        url = f"{base}/enter?code={self._judge.invite(user, question.scope, own)}"
        return Opened(url=url, user=user, fingerprint=fingerprint, authority=authority)

    def _place(self) -> tuple[str, str, str]:
        """Return the console's base URL and the fingerprints of its certificate and of the authority.

        Raises OSError or ValueError if they are not available yet.
        """
        if self._chosen.console.listen is None:
            raise ValueError("listen is not set under [console] in quorate.toml")
        if not place_of(self._where.run):
            raise ValueError("it is being started; try again in a moment")
        base = address_of(self._chosen, names_of(self._chosen)[0])
        if self._chosen.console.is_plain:
            return base, "", ""
        authority = self._where.console / AUTHORITY_FILE
        signed_by = fingerprint(authority.read_text()) if authority.exists() else ""
        return base, fingerprint(Path(self._where.console / CERTIFICATE).read_text()), signed_by


def fingerprint(certificate: str) -> str:
    """Return the SHA-256 fingerprint of the first certificate in a PEM text, as browsers show it. Raises ValueError."""
    begin, _, _ = certificate.partition(ssl.PEM_FOOTER)
    data = ssl.PEM_cert_to_DER_cert(begin[begin.find(ssl.PEM_HEADER) :] + ssl.PEM_FOOTER)
    return hashlib.sha256(data).digest().hex(":").upper()


def _name_of(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
