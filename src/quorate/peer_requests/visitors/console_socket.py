"""The socket for the web console's requests. Each is forwarded to the manager in the name of an authenticated user, or
refused.

This module runs as root, inside the peer RPC service (a helper daemon). The manager lets root act in any user's name,
so this module must check each user first. The permissions of the socket's directory keep everyone but the console out.
A `proof` is the user's credential (a session cookie or an API token), and its *scope* (read, operate or configure)
limits what the user may request.

Users cannot starve each other: each may have `REQUESTS_MAX` requests of each type in flight, each on its own connection
to the manager. For example, many pending "wait until idle" requests do not block the same user's fencing request.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from lxml import etree

from quorate.base import frames
from quorate.core.access import changes
from quorate.host import clock
from quorate.host.sockets import manager_client
from quorate.model import entries
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, CONSOLE_BACKEND
from quorate.model.cib import Cib, CibError, acl, parse_fragment
from quorate.model.masking.masks import SecretMasker
from quorate.model.messages import console_logins, protocol
from quorate.model.messages.console_logins import AuthenticatedUser
from quorate.model.messages.reply_codes import RC_BUSY, RC_DISCONNECTED, RC_INTERNAL, RC_NO_SUCH
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.values import is_true
from quorate.model.words import in_words

from .judge import Authenticator, ConsoleRequestRefused
from .node_queries import NodeQueries, require_permission

# Scope checks. A console user may ask the manager only for what the scope of their session or token permits. The
# manager enforces ACLs in addition. The scope `read` may only query the status. The scope `operate` may do what the
# console's buttons do: its configuration changes are checked against `OPERATE_XPATHS`, by the same functions that
# enforce ACLs. Without a user, the console may only read the status without the configuration's secrets, and forward
# signed answers to alerts.


_FOLLOW_UP_REQUESTS: Final = (protocol.Fate, protocol.WaitIdle)  # These only ask about requests that were already made.
_OPERATE_ATTRIBUTES: Final = ("standby", "maintenance")
# The answers that may be given through the signed link in an alert: fail over now, or do not fail over.
ALERT_LINK_DECISIONS: Final = ("now", "no")
OPERATE_XPATHS: Final = (
    "//nodes/node/instance_attributes/nvpair[@name='standby']",
    "//nodes/node/instance_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='is-managed']",
    "//resources//meta_attributes/nvpair[@name='target-role']",
    "//crm_config/cluster_property_set/nvpair[@name='maintenance-mode']",
    "//constraints/rsc_location[starts-with(@id,'cli-')]",
)
_ACL_USER = "visitor"  # the made-up user as which a patch is checked against `OPERATE_XPATHS`


def _scope_violation(principal: AuthenticatedUser, alert_node: str, request: protocol.Request) -> str:
    """Return why the user's scope does not permit a request, or "" if it does.

    If the session comes from the link in an alert, `alert_node` is the only node whose failover it may decide.
    """
    is_patch = isinstance(request, protocol.CibChange) and request.kind == "patch" and not request.forced
    if not CONSOLE_BACKEND.allows(Role.AUTHENTICATED, request) or (
        isinstance(request, protocol.CibChange) and not is_patch
    ):
        return f"The console never asks for this ({type(request).__name__})"
    if isinstance(request, _FOLLOW_UP_REQUESTS):
        return ""
    if principal.incident:  # the session comes from an alert's link, and is limited to one incident
        if (
            isinstance(request, protocol.FailoverDecisionRequest)
            and request.node == alert_node
            and request.decision in ALERT_LINK_DECISIONS
        ):
            return ""
        return f"This link shows the incident {principal.incident} and nothing else"
    if isinstance(request, protocol.StatusQuery):
        return ""
    if principal.scope == "read" or (principal.scope == "operate" and not _is_allowed_for_operate(request)):
        return f"This needs a wider scope, and yours is {principal.scope}"
    return ""


def _is_allowed_for_operate(request: protocol.Request) -> bool:
    """Return whether the scope `operate` may send this request. Patches are checked separately, against the CIB
    (`_check_operate_patch`).
    """
    return not isinstance(request, protocol.AttributeSet) or (
        request.name in _OPERATE_ATTRIBUTES and not request.pattern
    )


def _check_operate_patch(document: bytes, patch: bytes, now: int) -> tuple[int, str]:
    """Return an exit code and a reason if a patch exceeds the scope `operate`, and otherwise (0, "").

    The patch must be for exactly this version of the configuration. The manager in turn checks that it is for the
    current one.
    """
    cib = Cib.parse(document)
    try:
        source = parse_fragment(patch).find("version/source")
    except CibError as error:
        return ExitCode.DATAERR, f"This is not a valid patch: {error}"
    if source is None or any(source.get(name) != cib.root.get(name) for name in ("admin_epoch", "epoch")):
        return ExitCode.OLD, "The configuration has changed in the meantime"
    _install_operate_acls(cib)
    if not acl.is_restricted(cib, _ACL_USER, now):
        return ExitCode.SOFTWARE, "The scope operate cannot be checked with these options"
    request = protocol.CibChange(serial=0, request="", kind="patch", xml=patch)
    entry = entries.Change(request_id="", origin="", client="console", user=_ACL_USER, kind="patch", xml=patch, at=now)
    refusal = changes.request_refusal(cib, request, _ACL_USER, (), now) or changes.prepare_for_log(cib, entry)
    if isinstance(refusal, changes.ChangeRefusal) and refusal.rc:
        return ExitCode.INSUFFICIENT_PRIV, "This changes more of the configuration than the scope operate permits"
    return 0, ""


def _install_operate_acls(cib: Cib) -> None:
    """Replace the CIB's ACLs with one role that may write `OPERATE_XPATHS`, and enable ACLs."""
    configuration = cib.configuration
    for old_acls in configuration.findall("acls"):
        configuration.remove(old_acls)
    acls = etree.SubElement(configuration, "acls")
    role = etree.SubElement(acls, "acl_role", id="visitor-operate")
    etree.SubElement(role, "acl_permission", id="visitor-read", kind="read", xpath="/cib")
    for index, xpath in enumerate(OPERATE_XPATHS):
        etree.SubElement(role, "acl_permission", id=f"visitor-{index}", kind="write", xpath=xpath)
    etree.SubElement(etree.SubElement(acls, "acl_target", id=_ACL_USER), "role", id="visitor-operate")
    options = configuration.find("crm_config")
    if options is None:
        options = etree.SubElement(configuration, "crm_config")
    for pair in options.iter("nvpair"):
        if pair.get("name") == "enable-acl":
            pair.set("value", "true")
    acl_options = etree.SubElement(options, "cluster_property_set", id="visitor-options")
    etree.SubElement(acl_options, "nvpair", id="visitor-enable-acl", name="enable-acl", value="true")


CLIENT_NAME = "console"
CONSOLE_USER = "root"  # The user as which the console itself reads.
REQUEST_BYTES_MAX = 16 * 2**20  # Twice the largest body that the console accepts from a user.
CONNECTIONS_MAX = CONSOLE_BACKEND.limits[CONNECTIONS].others
REQUESTS_MAX = 32  # Per user and request type.
CONNECTION_REQUESTS_MAX = 2_048  # Per connection.
# The total size of the requests in flight is limited, but a small request is always accepted.
SMALL_REQUEST_BYTES, IN_FLIGHT_BYTES_MAX = 64 * 1024, 128 * 2**20
LARGE_REPLIES_MAX = 8  # Replies with a CIB that the console has not read yet.
MANAGER_TIMEOUT_SECONDS = 330.0
ENABLE_ACL_XPATH = "/cib/configuration/crm_config//nvpair[@id-ref or @name='enable-acl']"
BUSY_MESSAGE = say("entry.busy")


class ConsoleSocket:
    """Accepts the console's requests, authenticates their users, and forwards them to the manager.

    `report_error` is called for internal errors.
    """

    def __init__(
        self,
        authenticator: Authenticator,
        manager_socket: Path,
        report_error: Callable[[str], None],
        node_queries: NodeQueries,
    ) -> None:
        self._node_queries = node_queries
        self._authenticator, self._manager_socket, self._report_error = authenticator, manager_socket, report_error
        self._connection_count = 0
        self._in_flight_bytes = 0  # The total size of the requests in flight.
        self._in_flight: Counter[tuple[str, type]] = Counter()
        self._large_reply_slots = asyncio.Semaphore(LARGE_REPLIES_MAX)
        self._masked_cache = (b"", b"")  # The last CIB, and the same with secrets masked.

    async def on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks: set[asyncio.Task[None]] = set()
        self._connection_count += 1
        try:
            while self._connection_count <= CONNECTIONS_MAX:
                request, size = await self._read_request(reader)
                if len(tasks) >= CONNECTION_REQUESTS_MAX:
                    self._in_flight_bytes -= size
                    await _send(
                        writer, _reply(request, RC_BUSY, in_words(BUSY_MESSAGE), {"code": "busy", "said": BUSY_MESSAGE})
                    )
                    continue
                tasks.add(task := asyncio.create_task(self._serve(request, writer)))
                task.add_done_callback(partial(self._on_request_done, tasks, size))
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The console has exited, or is of another release.
        finally:
            self._connection_count -= 1
            for task in tasks:
                task.cancel()
            writer.close()

    async def _read_request(self, reader: asyncio.StreamReader) -> tuple[console_logins.Request, int]:
        """Read a request, and return it with its size, which counts toward the limit until it is answered.

        Raises OSError if the peer sends more than a genuine console would.
        """
        length = await frames.read_length(reader, REQUEST_BYTES_MAX)
        if length > SMALL_REQUEST_BYTES and self._in_flight_bytes + length > IN_FLIGHT_BYTES_MAX:
            raise OSError("too much request data in flight")
        self._in_flight_bytes += length
        try:
            return console_logins.decode(await reader.readexactly(length)), length
        except BaseException:
            self._in_flight_bytes -= length
            raise

    def _on_request_done(self, tasks: set[asyncio.Task[None]], size: int, task: asyncio.Task[None]) -> None:
        tasks.discard(task)
        self._in_flight_bytes -= size

    async def _serve(self, request: console_logins.Request, writer: asyncio.StreamWriter) -> None:
        try:
            await self._dispatch(request, writer)
        except ConsoleRequestRefused as refusal:
            await _send(
                writer,
                _reply(request, refusal.rc, str(refusal), {"code": refusal.code, "said": refusal.localized_message}),
            )
        except (OSError, TimeoutError, asyncio.IncompleteReadError) as error:
            reason = getattr(error, "strerror", None) or "no answer"
            await _send(writer, _reply(request, RC_DISCONNECTED, f"The cluster does not run on this node ({reason})"))
        except Exception as error:  # Nothing that the console sends may crash this process.
            self._report_error(f"a request of the console: {type(error).__name__}: {error}")
            await _send(
                writer,
                _reply(
                    request,
                    RC_INTERNAL,
                    "The peer RPC service of this node had an internal error. See the log for details.",
                ),
            )
        finally:
            # A subscription ends only when the connection to the manager has ended. Make the console reconnect.
            if isinstance(request, protocol.SubscribeRequest):
                writer.close()

    @contextlib.contextmanager
    def _request_slot(self, user: str, request: console_logins.Request) -> Iterator[None]:
        """Count a request as in flight for a user while the block runs. Raises ConsoleRequestRefused if the user has
        too many of its type.
        """
        key = user, type(request)
        if self._in_flight[key] >= REQUESTS_MAX:
            raise ConsoleRequestRefused("busy", BUSY_MESSAGE, RC_BUSY)
        self._in_flight[key] += 1
        try:
            yield
        finally:
            self._in_flight[key] -= 1
            self._in_flight += Counter()  # Drops the entries whose count is zero.

    async def _dispatch(self, request: console_logins.Request, writer: asyncio.StreamWriter) -> None:
        if not CONSOLE_BACKEND.allows(Role.SERVICE, request):
            raise ConsoleRequestRefused("not-signed-in", say("entry.needs-user"))
        match request:
            case console_logins.ForwardedRequest():  # a request to the manager on behalf of a user
                await self._serve_user_request(request, writer)
            case console_logins.NodeQuery():
                principal = await self._identify(request.proof)
                require_permission(principal, request)
                with self._request_slot(principal.user, request):
                    await _send(writer, _reply(request, data=await self._node_queries.answer(request)))
            case console_logins.AuthenticateRequest():  # identify the user to whom a credential belongs
                await _send(writer, _reply(request, data=await self._identify(request.proof)))
            case console_logins.CheckLoginLinkRequest():
                self._authenticator.check_login_code(request.code)
                await _send(writer, _reply(request))
            case console_logins.LogInRequest():  # log in with the code of a login link
                await _send(writer, _reply(request, data=self._authenticator.log_in(request.code)))
            case console_logins.AlertLinkRequest(incident=""):  # verify the link in an alert
                await _send(writer, _reply(request, data=self._authenticator.verify_alert_link(request.link)))
            case console_logins.AlertLinkRequest():  # start a session from the link in an alert
                await _send(
                    writer,
                    _reply(request, data=self._authenticator.start_alert_session(request.link, request.incident)),
                )
            case console_logins.RateLimitKeyRequest():  # identify the sender of a request to a public page
                await _send(writer, _reply(request, data=self._authenticator.rate_limit_key(request)))
            case console_logins.LogOutRequest():  # log out
                self._authenticator.log_out(request.proof)
                await _send(writer, _reply(request))
            case _:
                await self._serve_console_request(request, writer)

    async def _identify(self, credential: str) -> AuthenticatedUser:
        principal = await self._authenticator.authenticate(credential)
        if not principal.user or principal.user in acl.UNRESTRICTED_USERS:
            return principal
        return msgspec.structs.replace(principal, is_restricted=await self._may_have_acls())

    async def _may_have_acls(self) -> bool:
        """Return whether ACLs may be enabled.

        That is the case if any option set enables them, regardless of its rules, or if the manager does not answer the
        query. Only the few relevant nvpairs are queried, because this runs for each request of a user while other
        requests wait.
        """
        try:
            query = protocol.CibQuery(
                serial=1, xpath=ENABLE_ACL_XPATH, no_children=True, user=CONSOLE_USER, client=CLIENT_NAME
            )
            answer = protocol.decode_answer(await self._ask_manager(query))
        except (OSError, TimeoutError, asyncio.IncompleteReadError):
            return True
        if not isinstance(answer, protocol.Reply) or not isinstance(answer.data, bytes):
            return not isinstance(answer, protocol.Reply) or answer.rc != RC_NO_SUCH
        return any(
            pair.get("id-ref") or is_true(pair.get("value")) for pair in parse_fragment(answer.data).iter("nvpair")
        )

    async def _serve_user_request(
        self, envelope: console_logins.ForwardedRequest, writer: asyncio.StreamWriter
    ) -> None:
        principal = await self._authenticator.authenticate(envelope.proof)
        with self._request_slot(principal.user or principal.incident, envelope.request):
            await self._authorize_and_forward(principal, envelope, writer)

    async def _authorize_and_forward(
        self, principal: AuthenticatedUser, envelope: console_logins.ForwardedRequest, writer: asyncio.StreamWriter
    ) -> None:
        request = envelope.request
        if problem := _scope_violation(principal, self._authenticator.alert_session_node(envelope.proof), request):
            raise ConsoleRequestRefused("scope", problem)
        if isinstance(request, protocol.CibChange) and principal.scope != "configure":
            await self._require_operate_scope(request.xml or b"")
        if isinstance(request, protocol.FailoverDecisionRequest):
            request = msgspec.structs.replace(
                request, decided_by=f"the link of {principal.incident}" if principal.incident else ""
            )
        user_request = msgspec.structs.replace(
            request,
            user=principal.user or CONSOLE_USER,
            groups=principal.groups,
            client=CLIENT_NAME,
            serial=envelope.serial,
        )
        await self._forward(user_request, writer)

    async def _require_operate_scope(self, patch: bytes) -> None:
        """Check that a patch stays within the scope `operate`. Raises ConsoleRequestRefused."""
        answer = protocol.decode_answer(
            await self._ask_manager(protocol.CibQuery(serial=1, user=CONSOLE_USER, client=CLIENT_NAME))
        )
        if not isinstance(answer, protocol.Reply) or answer.rc or not isinstance(answer.data, bytes):
            raise ConsoleRequestRefused("disconnect", say("entry.no-configuration"), RC_DISCONNECTED)
        rc, problem = await asyncio.to_thread(_check_operate_patch, answer.data, patch, clock.wall())
        if rc:
            raise ConsoleRequestRefused("scope", problem, rc)

    async def _serve_console_request(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        """Serve a request that the console makes for itself rather than for a user."""
        request = msgspec.structs.replace(request, user=CONSOLE_USER, groups=(), client=CLIENT_NAME)
        if isinstance(request, protocol.StatusQuery) and request.cib:
            async with self._large_reply_slots:
                answer = protocol.decode_answer(await self._ask_manager(request))
                if isinstance(answer, protocol.StatusReply) and answer.cib is not None:
                    answer = msgspec.structs.replace(answer, cib=await self._without_secrets(answer.cib))
                await _send(writer, answer)
        elif isinstance(request, protocol.SubscribeRequest):
            await self._relay_subscription(request, writer)
        else:
            await self._forward(request, writer)

    async def _without_secrets(self, document: bytes) -> bytes:
        if self._masked_cache[0] != document:
            self._masked_cache = (document, await asyncio.to_thread(SecretMasker().mask_xml, document))
        return self._masked_cache[1]

    async def _forward(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        async with self._large_reply_slots if isinstance(request, protocol.StatusQuery) else contextlib.nullcontext():
            writer.write(frames.frame(await self._ask_manager(request)))
            await writer.drain()

    async def _ask_manager(self, request: protocol.Request) -> bytes:
        """Send a request to the manager and return its undecoded answer. Raises OSError, TimeoutError or
        IncompleteReadError.
        """
        async with asyncio.timeout(MANAGER_TIMEOUT_SECONDS):
            return await manager_client.ask_raw(self._manager_socket, request)

    async def _relay_subscription(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        """Relay the manager's notifications until the manager exits."""
        async with manager_client.answers_to(self._manager_socket, request) as reader:
            while True:
                writer.write(frames.frame(await frames.read(reader, protocol.FRAME_BYTES_MAX)))
                await writer.drain()


def _reply(request: console_logins.Request, rc: int = 0, message: str = "", data: object = None) -> protocol.Reply:
    return protocol.Reply(serial=request.serial, rc=rc, message=message, data=data)


async def _send(writer: asyncio.StreamWriter, answer: protocol.Answer) -> None:
    with contextlib.suppress(OSError):
        writer.write(frames.frame(protocol.encode(answer)))
        await writer.drain()
