"""Dry-runs an action of the web console (standby, move and so on) against a copy of the CIB, so that `plan` can preview
it.

Each action maps to a `crm` or `crm_resource` command, which runs in this process against a stand-in for the manager.
The result is the changed CIB, the other requests that the command sent, and its warnings.
"""

from __future__ import annotations

import io
import re

import msgspec
from lxml import etree

from quorate.core.access.changes import history_cleared_entry
from quorate.core.replication.apply import cib_operation_for
from quorate.core.replication.guard import apply_guarded
from quorate.model import entries
from quorate.model.cib import Cib, CibError, create_patchset, query, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.private import get_any_attribute
from quorate.model.dates.zones import LocalTime
from quorate.model.messages import protocol
from quorate.model.reports import ExitCode, exit_description
from quorate.tools.client import REPLY_TIMEOUT_SECONDS, AnswerT, new_request_id
from quorate.tools.failure import CommandFailed
from quorate.tools.history.difference import format_difference
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import execute

from ..cluster import CommandRefused
from ..values import Cleanup, Clear, ConsoleAction, Maintenance, Move, Run, Standby

# The command line (argv) that executes an action.


CommandLine = tuple[str, ...]


def command_of(action: ConsoleAction) -> CommandLine | None:
    """Return the command line that executes an action.

    Return None if the action is a direct request to the manager, such as fencing, and changes neither configuration nor
    status.

    The standby commands end in `forever`, because `crm node` would otherwise mistake a node named `reboot` for a
    lifetime. Resources are moved and cleaned up with `crm_resource`, which is what `crm resource` calls.
    """
    match action:
        case Standby(node=node, on=on):
            return ("crm", "node", "standby" if on else "online", node, "forever")
        case Maintenance(node=node, on=on) if node:
            return ("crm", "node", "maintenance" if on else "ready", node)
        case Maintenance(resource=resource, on=on) if resource:
            return ("crm", "resource", "maintenance", resource, "on" if on else "off")
        case Maintenance(on=on):
            return ("crm", "maintenance", "on" if on else "off")
        case Move(resource=resource, node=node, minutes=minutes, source=source):
            lifetime = ("--lifetime", f"PT{minutes}M") if minutes else ()
            return (
                "crm_resource",
                "--quiet",
                "--ban" if source else "--move",
                "--resource",
                resource,
                *(("--node", node or source) if node or source else ("--force",)),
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


ExtraRequest = protocol.AttributeSet | protocol.ClearHistory
_SEVERITY_PREFIX = re.compile(r"^(?:\w+: )?(?:error|warning|note|info): ", re.IGNORECASE)


class DryRunConnection:
    """A stand-in for the connection to the manager.

    Configuration changes are applied to `cib`. Other requests that change something are also collected in
    `extra_requests`.
    """

    def __init__(self, cib: Cib, reply: protocol.StatusReply, now: int) -> None:
        self.client = "console"
        self.user = "root"  # The real user's permissions are checked when the action is executed.
        self.cib = cib
        self.extra_requests: list[ExtraRequest] = []
        self._status = reply
        self._now = now
        self._serial = 0

    def new_key(self) -> str:
        return new_request_id()

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def close(self) -> None:
        pass

    def ask(
        self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> AnswerT:
        reply = self._on_request(request)
        if isinstance(reply, answer):
            return reply
        raise CommandFailed(ExitCode.UNIMPLEMENT_FEATURE, f"{type(request).__name__} cannot be tried")

    def change(
        self, request: protocol.Request, request_key: str, *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> protocol.Reply:
        return self.ask(request, protocol.Reply)

    def _on_request(self, request: protocol.Request) -> protocol.Answer:
        serial = request.serial
        match request:
            case protocol.StatusQuery(cib=with_document):
                document = self.cib.serialize() if with_document else None
                return msgspec.structs.replace(self._status, serial=serial, cib=document)
            case protocol.CibQuery():
                return self._on_query(request)
            case protocol.AttributeQuery(name=name, node=node):
                names = status.node_names(self.cib) if node == "" else [node or self._status.node]
                node_values = (
                    (node_name, get_any_attribute(self.cib, node_name, name, "instance_attributes"))
                    for node_name in names
                )
                values = tuple(
                    protocol.AttributeValue(node=node_name, name=name, value=text)
                    for node_name, text in node_values
                    if text is not None
                )
                return protocol.AttributeReply(serial=serial, rc=0 if values else ExitCode.NOSUCH, values=values)
            case protocol.CibChange():
                return self._on_change(request)
            case protocol.AttributeSet(name=name, value=value):
                node = request.node or self._status.node
                if get_any_attribute(self.cib, node, name, request.set_type) != value:
                    status.set_attribute(self.cib, node, name, value)
                    self.extra_requests.append(request)
                return protocol.Reply(serial=serial)
            case protocol.ClearHistory():
                if clear_history(self.cib, history_cleared_entry(request)):
                    self.extra_requests.append(request)
                return protocol.Reply(serial=serial)
            case protocol.WaitIdle():
                return protocol.Reply(serial=serial)
        return protocol.Reply(
            serial=serial, rc=ExitCode.UNIMPLEMENT_FEATURE, message=f"{type(request).__name__} cannot be tried"
        )

    def _on_query(self, request: protocol.CibQuery) -> protocol.Reply:
        try:
            data = query(self.cib, section=request.section, xpath=request.xpath, no_children=request.no_children)
        except (CibError, ValueError) as error:
            return protocol.Reply(serial=request.serial, rc=ExitCode.USAGE, message=str(error))
        return protocol.Reply(serial=request.serial, rc=ExitCode.OK if data is not None else ExitCode.NOSUCH, data=data)

    def _on_change(self, request: protocol.CibChange) -> protocol.Reply:
        entry = entries.Change(
            request_id=request.request,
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
        outcome = apply_guarded(self.cib, cib_operation_for(entry))
        return protocol.Reply(serial=request.serial, rc=outcome.rc, message=outcome.message)


class DryRunResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a command's dry run."""

    cib: Cib  # The CIB after the command.
    extra_requests: tuple[ExtraRequest, ...]
    warnings: tuple[str, ...]  # The lines that the command wrote to standard error.


def dry_run_command(command: CommandLine, cib: Cib, reply: protocol.StatusReply, now: LocalTime) -> DryRunResult:
    """Run a command against a copy of `cib`. Raises CommandFailed if the command fails."""
    connection = DryRunConnection(cib.copy(), reply, now)
    out, err = io.StringIO(), io.StringIO()
    name, *args = command
    invocation = Invocation(
        name=name,
        args=args,
        out=out,
        err=err,
        user="root",
        wall_clock=lambda: float(now),
        manager_transport=connection,
        has_own_preview=True,
    )
    code = execute(invocation)
    messages = tuple(
        _SEVERITY_PREFIX.sub("", line.removeprefix(f"{name}: ")) for line in err.getvalue().splitlines() if line.strip()
    )
    if code != 0:
        raise CommandFailed(code, " ".join(messages) or f"`{' '.join(command)}` exited with {code}")
    return DryRunResult(cib=connection.cib, extra_requests=tuple(connection.extra_requests), warnings=messages)


class ConfigurationDiff(msgspec.Struct, frozen=True, kw_only=True):
    """The difference between two configurations. `patch` is empty if they are the same.

    The patch is bound to the current configuration epoch. Status updates in the meantime do not invalidate it.
    """

    patch: bytes = b""
    lines: tuple[str, ...] = ()


def difference_between(current: Cib, target: Cib, now: int, *, can_read_all: bool) -> ConfigurationDiff:
    """Return the difference between two CIBs. Raises CommandFailed if the cluster would refuse the change.

    `can_read_all` means that ACLs hide nothing in them. If ACLs do hide something, the change is not validated here,
    because references to hidden objects would look like errors.
    """
    patch = etree.fromstring(create_patchset(current, target))
    for source in patch.iterfind("version/source"):
        source.attrib.pop("num_updates", "")
    xml: bytes = etree.tostring(patch, encoding="utf-8", xml_declaration=False)
    result = current.copy() if can_read_all else target
    if can_read_all:
        apply_patch(result, xml, now)
    # Compare with `result`, the CIB as the cluster would store it after normalizing it.
    lines = format_difference(current, result)
    return ConfigurationDiff(patch=xml, lines=tuple(lines)) if lines else ConfigurationDiff()


def apply_patch(cib: Cib, patch: bytes, now: int) -> None:
    """Apply a new patch as the cluster would. Raises CommandRefused if the cluster would refuse it."""
    outcome = apply_guarded(cib, cib_operation_for(patch_log_entry(patch, now), accepted=False))
    if outcome.rc:
        raise CommandRefused(ExitCode.CONFIG, outcome.localized_message or exit_description(outcome.rc))


def patch_log_entry(patch: bytes, now: int, user: str = "root", groups: tuple[str, ...] = ()) -> entries.Change:
    return entries.Change(
        request_id="", origin="", client="console", user=user, kind="patch", xml=patch, at=now, groups=groups
    )
