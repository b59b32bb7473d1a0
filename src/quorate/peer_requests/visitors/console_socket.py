"""The socket for the console's requests. Each is forwarded to the manager in the name of an authenticated user, or
refused.

The manager lets root act in any user's name, and the peer RPC service runs as root. The permissions of the socket's
directory keep everyone but the console out.

Users cannot starve each other: each may have `REQUESTS_MAX` requests of each type in flight, each on its own connection
to the manager. So programs that wait for the cluster do not block a fencing request, even of the same user.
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
from quorate.host import clock, manager_client
from quorate.model import entries
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, CONSOLE_BACKEND
from quorate.model.cib import Cib, CibError, acl, parse_fragment
from quorate.model.messages import protocol, visits
from quorate.model.messages.visits import Judged
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.values import is_true
from quorate.model.words import in_words
from quorate.tools.masks import Masks

from .judge import Authenticator, Refused

# A console user may ask the manager no more than their session or token permits, whoever forwards the request. ACLs are
# enforced by the manager. The scope `read` may only query the status. The scope `operate` may do what the console's
# buttons do: a configuration change is checked against `OPERATE_XPATHS` by the same functions that enforce ACLs. The
# console itself may read the status, without the configuration's secrets, and forward signed answers to alerts.


_FOLLOWING: Final = (protocol.Fate, protocol.WaitIdle)  # These only ask about requests that were already made.
_ATTRIBUTES: Final = ("standby", "maintenance")
BY_LINK: Final = ("now", "no")  # The answers that may be given through the signed link in an alert.
OPERATING: Final = (
    "//nodes/node/instance_attributes/nvpair[@name='standby']",
    "//nodes/node/instance_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='maintenance']",
    "//resources//meta_attributes/nvpair[@name='is-managed']",
    "//resources//meta_attributes/nvpair[@name='target-role']",
    "//crm_config/cluster_property_set/nvpair[@name='maintenance-mode']",
    "//constraints/rsc_location[starts-with(@id,'cli-')]",
)
_WHO = "visitor"


def _refuses(who: Judged, node: str, request: protocol.Request) -> str:
    """Return why the user's scope does not permit a request, or "" if it does. `node` is the node that an alert link
    may answer for.
    """
    is_patch = isinstance(request, protocol.CibChange) and request.kind == "patch" and not request.forced
    if not CONSOLE_BACKEND.allows(Role.AUTHENTICATED, request) or (
        isinstance(request, protocol.CibChange) and not is_patch
    ):
        return f"The console never asks for this ({type(request).__name__})"
    if isinstance(request, _FOLLOWING):
        return ""
    if who.incident:
        if isinstance(request, protocol.TakeoverAsked) and request.node == node and request.word in BY_LINK:
            return ""
        return f"This link shows the incident {who.incident} and nothing else"
    if isinstance(request, protocol.StatusQuery):
        return ""
    if who.scope == "read" or (who.scope == "operate" and not _is_operating(request)):
        return f"This needs a wider scope, and yours is {who.scope}"
    return ""


def _is_operating(request: protocol.Request) -> bool:
    """Return whether the scope `operate` may send this request. Patches are checked separately, against the CIB
    (`_check_operate_patch`).
    """
    return not isinstance(request, protocol.AttributeSet) or (request.name in _ATTRIBUTES and not request.pattern)


def _exceeds(document: bytes, patch: bytes, now: int) -> tuple[int, str]:
    """Return an exit code and a reason if a patch exceeds the scope `operate`, and otherwise (0, "").

    The patch must be for exactly this version of the configuration. The manager in turn checks that it is for the
    current one.
    """
    cib = Cib.parse(document)
    try:
        source = parse_fragment(patch).find("version/source")
    except CibError as error:
        return ExitCode.DATAERR, f"This is no patch: {error}"
    if source is None or any(source.get(name) != cib.root.get(name) for name in ("admin_epoch", "epoch")):
        return ExitCode.OLD, "The configuration has changed since"
    _with_lists(cib)
    if not acl.is_restricted(cib, _WHO, now):
        return ExitCode.SOFTWARE, "The scope operate cannot be judged with these options"
    request = protocol.CibChange(serial=0, request="", kind="patch", xml=patch)
    entry = entries.Change(request="", origin="", client="console", user=_WHO, kind="patch", xml=patch, at=now)
    found = changes.refusal(cib, request, _WHO, (), now) or changes.settled(cib, entry)
    if isinstance(found, changes.ChangeRefusal) and found.rc:
        return ExitCode.INSUFFICIENT_PRIV, "This changes more of the configuration than the scope operate permits"
    return 0, ""


def _with_lists(cib: Cib) -> None:
    """Replace the CIB's ACLs with one role that may write `OPERATE_XPATHS`, and enable ACLs."""
    configuration = cib.configuration
    for former in configuration.findall("acls"):
        configuration.remove(former)
    acls = etree.SubElement(configuration, "acls")
    role = etree.SubElement(acls, "acl_role", id="visitor-operate")
    etree.SubElement(role, "acl_permission", id="visitor-read", kind="read", xpath="/cib")
    for place, xpath in enumerate(OPERATING):
        etree.SubElement(role, "acl_permission", id=f"visitor-{place}", kind="write", xpath=xpath)
    etree.SubElement(etree.SubElement(acls, "acl_target", id=_WHO), "role", id="visitor-operate")
    options = configuration.find("crm_config")
    if options is None:
        options = etree.SubElement(configuration, "crm_config")
    for pair in options.iter("nvpair"):
        if pair.get("name") == "enable-acl":
            pair.set("value", "true")
    added = etree.SubElement(options, "cluster_property_set", id="visitor-options")
    etree.SubElement(added, "nvpair", id="visitor-enable-acl", name="enable-acl", value="true")


CLIENT = "console"
OWN = "root"  # The user as which the console itself reads.
QUESTION_BYTES_MAX = 16 * 2**20  # Twice the largest body that the console accepts from a user.
CONNECTIONS_MAX = CONSOLE_BACKEND.limits[CONNECTIONS].others
REQUESTS_MAX = 32  # Per user and request type.
ALL_REQUESTS_MAX = 2_048  # Per connection.
# The limit is for all requests in flight together. Small ones are always accepted.
SMALL_BYTES, HELD_BYTES_MAX = 64 * 1024, 128 * 2**20
LARGE_MAX = 8  # Replies with a CIB that the console has not read yet.
ANSWER_SECONDS = 330.0
RC_BUSY, RC_SILENT, RC_INTERNAL, RC_NO_SUCH = 11, 102, 70, ExitCode.NOSUCH.value
LISTS = "/cib/configuration/crm_config//nvpair[@id-ref or @name='enable-acl']"
BUSY = say("entry.busy")


class ConsoleSocket:
    """Accepts the console's requests, authenticates their users, and forwards them to the manager.

    `manager` is the path of the manager's socket. `report_error` is called for internal errors.
    """

    def __init__(self, judge: Authenticator, manager: Path, complain: Callable[[str], None]) -> None:
        self._judge, self._manager, self._complain = judge, manager, complain
        self._connections = 0
        self._held = 0  # The total size of the requests in flight.
        self._under_way: Counter[tuple[str, type]] = Counter()
        self._large = asyncio.Semaphore(LARGE_MAX)
        self._shown = (b"", b"")  # The last CIB, and the same with secrets masked.

    async def connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks: set[asyncio.Task[None]] = set()
        self._connections += 1
        try:
            while self._connections <= CONNECTIONS_MAX:
                request, size = await self._received(reader)
                if len(tasks) >= ALL_REQUESTS_MAX:
                    self._held -= size
                    await _say(writer, _reply(request, RC_BUSY, in_words(BUSY), {"code": "busy", "said": BUSY}))
                    continue
                tasks.add(task := asyncio.create_task(self._serve(request, writer)))
                task.add_done_callback(partial(self._done, tasks, size))
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The console has exited, or is of another release.
        finally:
            self._connections -= 1
            for task in tasks:
                task.cancel()
            writer.close()

    async def _received(self, reader: asyncio.StreamReader) -> tuple[visits.Request, int]:
        """Read a request, and return it with its size, which counts toward the limit until it is answered.

        Raises OSError if the peer sends more than a genuine console would.
        """
        length = await frames.read_length(reader, QUESTION_BYTES_MAX)
        if length > SMALL_BYTES and self._held + length > HELD_BYTES_MAX:
            raise OSError("too much at once")
        self._held += length
        try:
            return visits.decode(await reader.readexactly(length)), length
        except BaseException:
            self._held -= length
            raise

    def _done(self, tasks: set[asyncio.Task[None]], size: int, task: asyncio.Task[None]) -> None:
        tasks.discard(task)
        self._held -= size

    async def _serve(self, request: visits.Request, writer: asyncio.StreamWriter) -> None:
        try:
            await self._answer(request, writer)
        except Refused as refused:
            await _say(writer, _reply(request, refused.rc, str(refused), {"code": refused.code, "said": refused.said}))
        except (OSError, TimeoutError, asyncio.IncompleteReadError) as error:
            why = getattr(error, "strerror", None) or "no answer"
            await _say(writer, _reply(request, RC_SILENT, f"The cluster does not run on this node ({why})"))
        except Exception as error:  # Nothing that the console sends may crash this process.
            self._complain(f"a request of the console: {type(error).__name__}: {error}")
            await _say(
                writer, _reply(request, RC_INTERNAL, "The courier of this node has made a mistake. The log says more.")
            )
        finally:
            # The manager's connection has ended, so the console must reconnect.
            if isinstance(request, protocol.Subscribe):
                writer.close()

    @contextlib.contextmanager
    def _place_of(self, user: str, request: protocol.Request) -> Iterator[None]:
        """Count a request as in flight for a user while the block runs. Raises Refused if the user has too many of its
        type.
        """
        place = user, type(request)
        if self._under_way[place] >= REQUESTS_MAX:
            raise Refused("busy", BUSY, RC_BUSY)
        self._under_way[place] += 1
        try:
            yield
        finally:
            self._under_way[place] -= 1
            self._under_way += Counter()  # Drops the entries whose count is zero.

    async def _answer(self, request: visits.Request, writer: asyncio.StreamWriter) -> None:
        if not CONSOLE_BACKEND.allows(Role.SERVICE, request):
            raise Refused("not-signed-in", "Only a visitor may ask for this, and none has proved who he is")
        match request:
            case visits.For():
                await self._for(request, writer)
            case visits.Judge():
                await _say(writer, _reply(request, data=await self._judged(request.proof)))
            case visits.CheckLink():
                self._judge.look(request.code)
                await _say(writer, _reply(request))
            case visits.Enter():
                await _say(writer, _reply(request, data=self._judge.enter(request.code)))
            case visits.OnDuty(incident=""):
                await _say(writer, _reply(request, data=self._judge.duty(request.link)))
            case visits.OnDuty():
                await _say(writer, _reply(request, data=self._judge.begin_duty(request.link, request.incident)))
            case visits.Guest():
                await _say(writer, _reply(request, data=self._judge.guest(request)))
            case visits.Leave():
                self._judge.leave(request.proof)
                await _say(writer, _reply(request))
            case _:
                await self._own(request, writer)

    async def _judged(self, proof: str) -> Judged:
        found = await self._judge.visitor(proof)
        if not found.user or found.user in acl.UNRESTRICTED:
            return found
        return msgspec.structs.replace(found, is_restricted=await self._has_lists())

    async def _has_lists(self) -> bool:
        """Return whether ACLs may be enabled: if any option set enables them, regardless of its rules, or if the
        manager does not say.

        Only the few relevant pairs are queried, because this runs for each request of a user while other requests wait.
        """
        try:
            question = protocol.CibQuery(serial=1, xpath=LISTS, no_children=True, user=OWN, client=CLIENT)
            answer = protocol.decode_answer(await self._asked(question))
        except (OSError, TimeoutError, asyncio.IncompleteReadError):
            return True
        if not isinstance(answer, protocol.Reply) or not isinstance(answer.data, bytes):
            return not isinstance(answer, protocol.Reply) or answer.rc != RC_NO_SUCH
        return any(
            pair.get("id-ref") or is_true(pair.get("value")) for pair in parse_fragment(answer.data).iter("nvpair")
        )

    async def _for(self, given: visits.For, writer: asyncio.StreamWriter) -> None:
        who = await self._judge.visitor(given.proof)
        with self._place_of(who.user or who.incident, given.request):
            await self._let_through(who, given, writer)

    async def _let_through(self, who: Judged, given: visits.For, writer: asyncio.StreamWriter) -> None:
        request = given.request
        if problem := _refuses(who, self._judge.node_of(given.proof), request):
            raise Refused("scope", problem)
        if isinstance(request, protocol.CibChange) and who.scope != "configure":
            await self._check(request.xml or b"")
        if isinstance(request, protocol.TakeoverAsked):
            request = msgspec.structs.replace(request, by=f"the link of {who.incident}" if who.incident else "")
        named = msgspec.structs.replace(
            request, user=who.user or OWN, groups=who.groups, client=CLIENT, serial=given.serial
        )
        await self._pass_on(named, writer)

    async def _check(self, patch: bytes) -> None:
        """Check that a patch stays within the scope `operate`. Raises Refused."""
        answer = protocol.decode_answer(await self._asked(protocol.CibQuery(serial=1, user=OWN, client=CLIENT)))
        if not isinstance(answer, protocol.Reply) or answer.rc or not isinstance(answer.data, bytes):
            raise Refused("disconnect", "The manager does not tell the configuration", RC_SILENT)
        rc, problem = await asyncio.to_thread(_exceeds, answer.data, patch, clock.wall())
        if rc:
            raise Refused("scope", problem, rc)

    async def _own(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        """Serve a request that the console makes for itself rather than for a user."""
        request = msgspec.structs.replace(request, user=OWN, groups=(), client=CLIENT)
        if isinstance(request, protocol.StatusQuery) and request.cib:
            async with self._large:
                found = protocol.decode_answer(await self._asked(request))
                if isinstance(found, protocol.StatusReply) and found.cib is not None:
                    found = msgspec.structs.replace(found, cib=await self._without_secrets(found.cib))
                await _say(writer, found)
        elif isinstance(request, protocol.Subscribe):
            await self._follow(request, writer)
        else:
            await self._pass_on(request, writer)

    async def _without_secrets(self, document: bytes) -> bytes:
        if self._shown[0] != document:
            self._shown = (document, await asyncio.to_thread(Masks().xml, document))
        return self._shown[1]

    async def _pass_on(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        async with self._large if isinstance(request, protocol.StatusQuery) else contextlib.nullcontext():
            writer.write(frames.frame(await self._asked(request)))
            await writer.drain()

    async def _asked(self, request: protocol.Request) -> bytes:
        """Send a request to the manager and return its undecoded answer. Raises OSError, TimeoutError or
        IncompleteReadError.
        """
        async with asyncio.timeout(ANSWER_SECONDS):
            return await manager_client.pass_on(self._manager, request)

    async def _follow(self, request: protocol.Request, writer: asyncio.StreamWriter) -> None:
        """Relay the manager's notifications until the manager exits."""
        async with manager_client.answers_to(self._manager, request) as reader:
            while True:
                writer.write(frames.frame(await frames.read(reader, protocol.FRAME_BYTES_MAX)))
                await writer.drain()


def _reply(request: visits.Request, rc: int = 0, message: str = "", data: object = None) -> protocol.Reply:
    return protocol.Reply(serial=request.serial, rc=rc, message=message, data=data)


async def _say(writer: asyncio.StreamWriter, answer: protocol.Answer) -> None:
    with contextlib.suppress(OSError):
        writer.write(frames.frame(protocol.encode(answer)))
        await writer.drain()
