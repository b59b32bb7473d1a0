"""The socket on which `quorate console open` requests a one-time login link for the web console.

Root may request one for any user, and members of haclient only for themselves. Each connection carries one request and
one reply, each prefixed with its length. Each user has their own connection quota, so a user who keeps connections open
locks nobody else out.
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
from quorate.host.places import Places
from quorate.host.sockets.admission import ConnectionQuota, is_root
from quorate.host.sockets.credentials import CLIENT_GROUP, group_id, is_in_group, peer_of
from quorate.host.sockets.listening import read_socket_id
from quorate.host.web.names import console_names, console_url
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, LOGIN
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages.console_logins import CreateLoginLinkRequest, LoginLink
from quorate.model.messages.reply_codes import RC_PERMISSION, RC_UNAVAILABLE
from quorate.model.settings import Settings
from quorate.model.state.console import AUTHORITY_FILE, CERTIFICATE_FILE

from .judge import Authenticator, run_lookup

REQUEST_BYTES_MAX = 4096
REQUEST_TIMEOUT_SECONDS = 10.0


class LoginSocket:
    """Issues login links to local users, who are identified by the peer credentials of their connection."""

    def __init__(self, authenticator: Authenticator, settings: Settings, paths: Places) -> None:
        self._authenticator, self._settings, self._paths = authenticator, settings, paths
        self._connections: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(LOGIN.limits[CONNECTIONS])

    async def on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = writer.get_extra_info("socket")
        _, uid, _ = peer_of(connection)
        evicted_writer = self._connections.add(writer, 0 if is_root(uid) else uid)
        try:
            if evicted_writer is not writer:
                if evicted_writer is not None:
                    evicted_writer.transport.abort()
                async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                    request = decode_json(await read(reader, REQUEST_BYTES_MAX), CreateLoginLinkRequest)
                answer = msgspec.json.encode(await self._answer(request, connection))
                writer.write(frame(answer))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The client disconnected, is too slow, or is of another release.
        finally:
            self._connections.remove(writer)
            with contextlib.suppress(OSError):
                writer.close()

    async def _answer(self, request: CreateLoginLinkRequest, connection: socket.socket) -> LoginLink:
        _, uid, gid = peer_of(connection)
        is_trusted = is_root(uid)
        is_member = not is_trusted and is_in_group(connection, gid, await run_lookup(group_id, CLIENT_GROUP))
        if not LOGIN.allows(Role.ROOT if is_trusted else Role.RESTRICTED if is_member else Role.OTHER, request):
            return LoginLink(rc=RC_PERMISSION, problem=f"only root and members of {CLIENT_GROUP} may open the console")
        caller = "root" if uid == 0 else await run_lookup(_user_name, uid)
        user = request.user or caller
        if not is_trusted and user != caller:
            return LoginLink(
                rc=RC_PERMISSION,
                problem=f"{caller} may open the console only for their own account; root may do so for any user",
            )
        if not self._authenticator.registry().key:
            return LoginLink(
                rc=RC_UNAVAILABLE, problem="the cluster has not given this console its keys yet; try again in a moment"
            )
        try:
            base_url, fingerprint, authority = self._url_and_fingerprints()
        except (OSError, ValueError) as error:
            return LoginLink(rc=RC_UNAVAILABLE, problem=f"the console is not listening yet: {error}")
        url = f"{base_url}/enter?code={self._authenticator.create_login_code(user, request.scope, caller)}"
        return LoginLink(url=url, user=user, fingerprint=fingerprint, authority=authority)

    def _url_and_fingerprints(self) -> tuple[str, str, str]:
        """Return the console's base URL and the fingerprints of its certificate and of the authority.

        Raises OSError or ValueError if they are not available yet.
        """
        if self._settings.console.listen is None:
            raise ValueError("listen is not set under [console] in quorate.toml")
        if not read_socket_id(self._paths.run):
            raise ValueError("it is being started; try again in a moment")
        base_url = console_url(self._settings, console_names(self._settings)[0])
        if self._settings.console.is_plain_http:
            return base_url, "", ""
        authority = self._paths.console_dir / AUTHORITY_FILE
        authority_fingerprint = fingerprint(authority.read_text()) if authority.exists() else ""
        return (
            base_url,
            fingerprint(Path(self._paths.console_dir / CERTIFICATE_FILE).read_text()),
            authority_fingerprint,
        )


def fingerprint(certificate: str) -> str:
    """Return the SHA-256 fingerprint of the first certificate in a PEM text, as browsers show it. Raises ValueError."""
    first_certificate, _, _ = certificate.partition(ssl.PEM_FOOTER)
    data = ssl.PEM_cert_to_DER_cert(first_certificate[first_certificate.find(ssl.PEM_HEADER) :] + ssl.PEM_FOOTER)
    return hashlib.sha256(data).digest().hex(":").upper()


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
