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

from .judge import Authenticator, run_lookup

REQUEST_BYTES_MAX = 4096
REQUEST_SECONDS = 10.0
RC_PERMISSION, RC_UNAVAILABLE = 4, 69


class LoginSocket:
    """Issues login links to local users, who are identified by the peer credentials of their connection."""

    def __init__(self, authenticator: Authenticator, settings: Settings, paths: Places) -> None:
        self._authenticator, self._settings, self._paths = authenticator, settings, paths
        self._connections: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(LOGIN.limits[CONNECTIONS])

    async def connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = writer.get_extra_info("socket")
        _, uid, _ = peer_of(connection)
        evicted = self._connections.add(writer, 0 if is_root(uid) else uid)
        try:
            if evicted is not writer:
                if evicted is not None:
                    evicted.transport.abort()
                async with asyncio.timeout(REQUEST_SECONDS):
                    request = decode_json(await read(reader, REQUEST_BYTES_MAX), Open)
                answer = msgspec.json.encode(await self._answer(request, connection))
                writer.write(frame(answer))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The client disconnected, is too slow, or is of another release.
        finally:
            self._connections.remove(writer)
            with contextlib.suppress(OSError):
                writer.close()

    async def _answer(self, request: Open, connection: socket.socket) -> Opened:
        _, uid, gid = peer_of(connection)
        is_trusted = is_root(uid)
        is_member = not is_trusted and is_in_group(connection, gid, await run_lookup(group_id, GROUP))
        if not LOGIN.allows(Role.ROOT if is_trusted else Role.RESTRICTED if is_member else Role.OTHER, request):
            return Opened(rc=RC_PERMISSION, problem=f"only root and members of {GROUP} may open the console")
        caller = "root" if uid == 0 else await run_lookup(_name_of, uid)
        user = request.user or caller
        if not is_trusted and user != caller:
            return Opened(
                rc=RC_PERMISSION, problem=f"{caller} may open the console only for their own account; root may do so for any user"
            )
        if not self._authenticator.registry().key:
            return Opened(
                rc=RC_UNAVAILABLE, problem="the cluster has not given this console its keys yet; try again in a moment"
            )
        try:
            base, fingerprint, authority = self._url_and_fingerprints()
        except (OSError, ValueError) as error:
            return Opened(rc=RC_UNAVAILABLE, problem=f"the console is not listening yet: {error}")
        url = f"{base}/enter?code={self._authenticator.invite(user, request.scope, caller)}"
        return Opened(url=url, user=user, fingerprint=fingerprint, authority=authority)

    def _url_and_fingerprints(self) -> tuple[str, str, str]:
        """Return the console's base URL and the fingerprints of its certificate and of the authority.

        Raises OSError or ValueError if they are not available yet.
        """
        if self._settings.console.listen is None:
            raise ValueError("listen is not set under [console] in quorate.toml")
        if not place_of(self._paths.run):
            raise ValueError("it is being started; try again in a moment")
        base = address_of(self._settings, names_of(self._settings)[0])
        if self._settings.console.is_plain:
            return base, "", ""
        authority = self._paths.console / AUTHORITY_FILE
        signed_by = fingerprint(authority.read_text()) if authority.exists() else ""
        return base, fingerprint(Path(self._paths.console / CERTIFICATE).read_text()), signed_by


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
