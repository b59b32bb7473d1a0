"""An act tried on a copy of the cluster's document: its command, what that changes, what it asks of the
manager besides, and what it says.
"""

from __future__ import annotations

import io
import re

import msgspec
from lxml import etree

from quorate.core.replication.apply import operation_of
from quorate.core.replication.guard import guarded
from quorate.core.replication.stored import carry_out
from quorate.model import entries
from quorate.model.cib import Cib, CibError, diff, query, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.private import known_attribute
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode
from quorate.model.zones import LocalTime
from quorate.tools.client import ANSWER_SECONDS, AnswerT, request_id
from quorate.tools.failure import CommandFailed
from quorate.tools.history.difference import difference
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import execute

from ..values import Act, Cleanup, Clear, Maintenance, Move, Run, Standby

# The command that each act stands for, as words of a command line.
# Names come from the configuration, so they can be any word. `forever` stands behind the names of nodes because `crm node` would take a
# last word such as `reboot` for a lifetime; resources are moved and cleaned up by `crm_resource`, as `crm resource` does it itself.


Command = tuple[str, ...]


def command_of(act: Act) -> Command | None:
    """The command line that carries out an act. None if the act is no change of the configuration or the status, but a word to the
    manager."""
    match act:
        case Standby(node=node, on=on):
            return ("crm", "node", "standby" if on else "online", node, "forever")
        case Maintenance(node=node, on=on) if node:
            return ("crm", "node", "maintenance" if on else "ready", node)
        case Maintenance(resource=resource, on=on) if resource:
            return ("crm", "resource", "maintenance", resource, "on" if on else "off")
        case Maintenance(on=on):
            return ("crm", "maintenance", "on" if on else "off")
        case Move(resource=resource, node=node, minutes=minutes):
            lifetime = ("--lifetime", f"PT{minutes}M") if minutes else ()
            return (
                "crm_resource",
                "--quiet",
                "--move",
                "--resource",
                resource,
                *(("--node", node) if node else ("--force",)),
                *lifetime,
            )
        case Clear(resource=resource):
            return ("crm_resource", "--quiet", "--clear", "--resource", resource)
        case Cleanup(resource=resource, node=node):
            return (
                "crm_resource",
                "--cleanup",
                *(("--resource", resource) if resource else ()),
                *(("--node", node) if node else ()),
            )
        case Run(resource=resource, on=on):
            return ("crm", "resource", "start" if on else "stop", resource)
    return None


Beside = protocol.AttributeSet | protocol.ClearHistory
_MARK = re.compile(r"^(?:\w+: )?(?:error|warning|note|info): ", re.IGNORECASE)


class TrialWire:
    """Stands for the manager. `cib` is changed; `beside` has what is no change of the configuration, and changes something."""

    def __init__(self, cib: Cib, reply: protocol.StatusReply, now: int) -> None:
        self.client = "console"
        self.user = "root"  # what the visitor may do is judged where it is done
        self.cib = cib
        self.beside: list[Beside] = []
        self._reply = reply
        self._now = now
        self._serial = 0

    def new_key(self) -> str:
        return request_id()

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def close(self) -> None:
        pass

    def ask(self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = ANSWER_SECONDS) -> AnswerT:
        found = self._answer(request)
        if isinstance(found, answer):
            return found
        raise CommandFailed(ExitCode.UNIMPLEMENT_FEATURE, f"{type(request).__name__} cannot be tried")

    def change(self, request: protocol.Request, request_key: str, *, timeout: float = ANSWER_SECONDS) -> protocol.Reply:
        return self.ask(request, protocol.Reply)

    def _answer(self, request: protocol.Request) -> protocol.Answer:
        serial = request.serial
        match request:
            case protocol.StatusQuery(cib=with_document):
                document = self.cib.serialize() if with_document else None
                return msgspec.structs.replace(self._reply, serial=serial, cib=document)
            case protocol.CibQuery():
                return self._query(request)
            case protocol.AttributeQuery(name=name, node=node):
                names = status.node_names(self.cib) if node == "" else [node or self._reply.node]
                known = ((each, known_attribute(self.cib, each, name, "instance_attributes")) for each in names)
                values = tuple(
                    protocol.AttributeValue(node=each, name=name, value=text)
                    for each, text in known
                    if text is not None
                )
                return protocol.AttributeReply(serial=serial, rc=0 if values else ExitCode.NOSUCH, values=values)
            case protocol.CibChange():
                return self._change(request)
            case protocol.AttributeSet(name=name, value=value):
                node = request.node or self._reply.node
                if known_attribute(self.cib, node, name, request.set_type) != value:
                    status.set_attribute(self.cib, node, name, value)
                    self.beside.append(request)
                return protocol.Reply(serial=serial)
            case protocol.ClearHistory():
                if clear_history(self.cib, cleared(request)):
                    self.beside.append(request)
                return protocol.Reply(serial=serial)
            case protocol.WaitIdle():
                return protocol.Reply(serial=serial)
        return protocol.Reply(
            serial=serial, rc=ExitCode.UNIMPLEMENT_FEATURE, message=f"{type(request).__name__} cannot be tried"
        )

    def _query(self, request: protocol.CibQuery) -> protocol.Reply:
        try:
            data = query(self.cib, section=request.section, xpath=request.xpath, no_children=request.no_children)
        except (CibError, ValueError) as error:
            return protocol.Reply(serial=request.serial, rc=ExitCode.USAGE, message=str(error))
        return protocol.Reply(serial=request.serial, rc=ExitCode.OK if data is not None else ExitCode.NOSUCH, data=data)

    def _change(self, request: protocol.CibChange) -> protocol.Reply:
        entry = entries.Change(
            request=request.request,
            origin="",
            client=self.client,
            user=self.user,
            kind=request.kind,
            section=request.section,
            xpath=request.xpath,
            xml=request.xml,
            allow_create=request.allow_create,
            at=self._now,
        )
        outcome = guarded(self.cib, operation_of(entry))
        return protocol.Reply(serial=request.serial, rc=outcome.rc, message=outcome.message)


def cleared(request: protocol.ClearHistory) -> entries.HistoryCleared:
    """The log entry for a request to clear the history, as the manager makes it."""
    return entries.HistoryCleared(
        request=request.request,
        node=request.node,
        resource=request.resource,
        operation=request.operation,
        interval_ms=request.interval_ms,
        failures_only=request.failures_only,
    )


class Tried(msgspec.Struct, frozen=True, kw_only=True):
    """The result of trying a command. `cib`: afterwards. `warnings`: what the command has said on standard error."""

    cib: Cib
    beside: tuple[Beside, ...]
    warnings: tuple[str, ...]


def tried(command: Command, cib: Cib, reply: protocol.StatusReply, now: LocalTime) -> Tried:
    """CommandFailed when the command refuses."""
    wire = TrialWire(cib.copy(), reply, now)
    out, err = io.StringIO(), io.StringIO()
    name, *args = command
    call = Invocation(name=name, args=args, out=out, err=err, user="root", wall=lambda: float(now), wire=wire)
    code = execute(call)
    said = tuple(_MARK.sub("", line.removeprefix(f"{name}: ")) for line in err.getvalue().splitlines() if line.strip())
    if code != 0:
        raise CommandFailed(code, " ".join(said) or f"`{' '.join(command)}` ended with {code}")
    return Tried(cib=wire.cib, beside=tuple(wire.beside), warnings=said)


# The difference between the present configuration and a wanted one: as a patch for the manager, and as lines for people.


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """`patch` b"": both are the same. It is for this epoch of the configuration; what happens to the status meanwhile does not matter."""

    patch: bytes = b""
    lines: tuple[str, ...] = ()


def difference_between(present: Cib, target: Cib, now: int, *, is_whole: bool) -> Difference:
    """CommandFailed when the cluster would refuse it. `is_whole`: nothing is hidden in them; else what refers to hidden things would look
    like a mistake, and only the whole document can tell."""
    patch = etree.fromstring(diff(present, target))
    for source in patch.iterfind("version/source"):
        source.attrib.pop("num_updates", "")
    xml: bytes = etree.tostring(patch, encoding="utf-8", xml_declaration=False)
    result = present.copy() if is_whole else target
    if is_whole and (refused := carry_out(result, change_of(xml, now), is_new=True)):
        raise CommandFailed(ExitCode.CONFIG, refused)
    lines = difference(present, result)  # also without what the cluster puts back
    return Difference(patch=xml, lines=tuple(lines)) if lines else Difference()


def change_of(patch: bytes, now: int, user: str = "root", groups: tuple[str, ...] = ()) -> entries.Change:
    return entries.Change(
        request="", origin="", client="console", user=user, kind="patch", xml=patch, at=now, groups=groups
    )
