"""crm_ticket: query, grant and revoke the tickets of a multi-site cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Ticket
from quorate.model.cib import parse_fragment
from quorate.model.values import is_true
from quorate.tools.monitor.formatting import format_ctime

from ..backends import Backend, open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    IGNORED_GROUP,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..failure import CommandFailed, Exit, NotFound, errno_text
from ..invocation import Invocation
from ..monitor.status import all_tickets as monitored_tickets
from ..monitor.xml import add_ticket_element
from .output import CommandOutput, serialize, with_output

TABLE = OptionTable(
    "crm_ticket",
    "Control the tickets that let one of several sites run a service",
    (
        *option_group(
            "Which ticket", opt("t ticket", "Act on the ticket called ID. Listings cover all tickets without it.", "ID")
        ),
        *option_group(
            "Inspect",
            opt("l info", "Print a line per ticket: whether this site holds it, and when it last got it."),
            opt("L details", "Like --info, with every stored attribute."),
            opt("w raw", "Print one ticket name per line, for scripts."),
            opt("q query-xml", "Print the ticket_state elements that the CIB holds."),
            opt("c constraints", "Print, as XML, which resources depend on the ticket."),
            opt("G get-attr", "Print the bare value of NAME, or exit with 105 if it has none.", "NAME"),
            opt("d default", "Make a --get-attr that finds nothing print VALUE and succeed.", "VALUE"),
        ),
        *option_group(
            "Change",
            opt("g grant", "Let the ticket's resources run at this site. Needs --force."),
            opt(
                "r revoke",
                "Take the ticket away. Each constraint's loss-policy applies, which may fence nodes. Needs --force.",
            ),
            opt("s standby", "Suspend the ticket, so that its resources are stopped or demoted without fencing."),
            opt("a activate", "End the suspension that --standby began."),
            opt(
                "S set-attr",
                "Store --attr-value under NAME. Repeat both to store several values in one update.",
                "NAME",
            ),
            opt("v attr-value", "What --set-attr stores.", "VALUE"),
            opt("D delete-attr", "Remove NAME from the ticket's state.", "NAME"),
            opt(
                "C cleanup",
                "Forget the ticket's grant and attributes. Its constraints remain. Needs --force while it is granted.",
            ),
            opt("f force", "Confirm a change that grants the ticket or takes it away."),
        ),
        *option_group(
            IGNORED_GROUP,
            opt("Q quiet", "--get-attr prints a bare value anyway."),
            opt("n set-name", "A ticket's attributes are not kept in sets.", "ID", hidden=True),
            opt("i nvpair", "A ticket's attributes have no ids.", "ID", hidden=True),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="ACTION [--ticket ID] [OPTION ...]",
    description="The command knows only this site. You, or a ticket manager such as booth, must ensure that no two "
    "sites hold the same ticket.",
    examples=(
        Example(
            "Give this site the ticket shop, once you know that no other site has it",
            "crm_ticket --ticket shop --grant --force",
        ),
        Example("Stop its resources in an orderly way before a switchover", "crm_ticket --ticket shop --standby"),
    ),
)
# these cannot be combined with a change
_STANDALONE_COMMANDS = ("info", "details", "raw", "query-xml", "constraints", "get-attr", "cleanup")
_ATTRIBUTE_BY_OPTION = {
    "grant": ("granted", "true"),
    "revoke": ("granted", "false"),
    "standby": ("standby", "true"),
    "activate": ("standby", "false"),
}


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command, attribute_name = parsed.last_of(*_STANDALONE_COMMANDS) or ("", "")
    update = parse_update(parsed)
    has_update = bool(update.values or update.deleted_names)
    if not command and not has_update:
        raise CommandFailed(Exit.USAGE, "Say what to do, such as --info or --grant: see --help")
    if command and has_update:
        raise CommandFailed(
            Exit.USAGE, f"--{command} cannot be combined with other changes; make them in a separate call"
        )
    ticket = parsed.get("ticket")
    with closing(open_backend(call)) as backend:
        if command in ("info", "details", "raw"):
            return _show(call, output, backend, ticket, command)
        if command == "query-xml":
            elements = [state for state in _ticket_states(backend) if ticket in (None, state.get("id"))]
            if not elements:
                raise CommandFailed(Exit.NOSUCH, f"Could not query ticket XML: {errno_text(Exit.NOSUCH)}")
            return _print_states(output, elements, ticket)
        if command == "constraints":
            elements = _ticket_constraints(backend, ticket)
            if not elements:
                raise CommandFailed(Exit.NOSUCH, f"Could not show ticket constraints: {errno_text(Exit.NOSUCH)}")
            return _print_constraints(output, elements)
        if not ticket:
            raise CommandFailed(Exit.USAGE, "Say which ticket you mean, with --ticket")
        if command:
            return _get_attr_or_cleanup(output, parsed, backend, ticket, command, attribute_name)
        return _apply_update(output, parsed, backend, ticket, update)


def _show(call: Invocation, output: CommandOutput, backend: Backend, ticket: str | None, command: str) -> int:
    tickets_by_id = {entry.id: entry for entry in monitored_tickets(unpack(backend.cib().root, call.now()))}
    if ticket is not None and ticket not in tickets_by_id:
        raise NotFound(f"Ticket '{ticket}' not found")
    shown_tickets = [tickets_by_id[ticket]] if ticket is not None else list(tickets_by_id.values())
    format_ticket: Callable[[Ticket], str] = {"raw": _format_raw, "info": _format_info, "details": _format_details}[
        command
    ]
    parent = output.add_element("tickets") if output.is_xml else None
    for entry in shown_tickets:
        if parent is None:
            output.print_line(format_ticket(entry))
        else:
            add_ticket_element(parent, entry, with_state=True)
    return 0


def _format_raw(ticket: Ticket) -> str:
    return ticket.id


def _format_info(ticket: Ticket) -> str:
    return _format_line(
        ticket, f"last-granted='{format_ctime(ticket.last_granted)}'" if ticket.last_granted is not None else ""
    )


def _format_details(ticket: Ticket) -> str:
    state = {name: value for name, value in ticket.state.items() if name != "id"}
    if ticket.last_granted is not None:
        state["last-granted"] = f"'{format_ctime(ticket.last_granted)}'"
    attributes_text = ", ".join(f"{name}={value}" for name, value in sorted(state.items()))
    return _format_line(ticket, f"({attributes_text})" if attributes_text else "")


def _format_line(ticket: Ticket, details: str) -> str:
    """Format a ticket's line, with the same columns as Pacemaker."""
    return f"{ticket.id}\t{'granted' if ticket.granted else 'revoked'}{' [standby]' if ticket.standby else '':10} {details}".rstrip()


def _print_states(output: CommandOutput, states: list[etree._Element], ticket: str | None) -> int:
    """Print the stored ticket_state elements. In XML output they are named <ticket> instead."""
    if output.root is None:
        return _print_element(
            output, "State XML:", states[0] if ticket is not None else _wrap_elements("tickets", states)
        )
    parent = output.add_element("tickets")
    for state in states:
        etree.SubElement(parent, "ticket", {str(name): str(value) for name, value in state.attrib.items()})
    return 0


def _print_constraints(output: CommandOutput, constraints: list[etree._Element]) -> int:
    """Print rsc_ticket elements. XML output has them below their tickets, as in Pacemaker 3."""
    if not output.is_xml:
        element = constraints[0] if len(constraints) == 1 else _wrap_elements("xpath-query", constraints)
        return _print_element(output, "Constraints XML:", element)
    tickets, resources = output.add_element("tickets"), output.add_element("resources")
    for constraint in constraints:
        ticket = etree.SubElement(tickets, "ticket", id=constraint.get("ticket", ""))
        etree.SubElement(ticket, "constraints").append(deepcopy(constraint))
    for name in dict.fromkeys(name for constraint in constraints for name in _resource_names(constraint)):
        etree.SubElement(resources, "resource", id=name)
    return 0


def _resource_names(constraint: etree._Element) -> list[str]:
    name = constraint.get("rsc")
    return [name] if name else [member.get("id", "") for member in constraint.iter("resource_ref")]


def _wrap_elements(tag: str, elements: list[etree._Element]) -> etree._Element:
    parent = etree.Element(tag)
    parent.extend(elements)
    return parent


def _print_element(output: CommandOutput, title: str, element: etree._Element) -> int:
    """Print an element below `title` or, for XML output, add it to the result document."""
    if output.root is not None:
        output.root.append(element)
    else:
        output.print_lines(f"{title}\n")
        output.call.out.write(serialize(element))
    return 0


def _get_attr_or_cleanup(
    output: CommandOutput, parsed: ParsedArgs, backend: Backend, ticket: str, command: str, attribute_name: str
) -> int:
    if command == "get-attr":
        state = _ticket_state(backend, ticket)
        attribute_value = state.get(attribute_name) if state is not None else None
        if attribute_value is None:
            attribute_value = parsed.get("default")
        if attribute_value is None:
            raise CommandFailed(Exit.NOSUCH, f"Ticket '{ticket}' has no attribute '{attribute_name}'")
        if output.is_xml:
            # Pacemaker 3 has this element inside `<tickets>`. Its schema allows either place, but not both.
            output.add_element("attribute", name=attribute_name, value=attribute_value)
        else:
            output.print_line(attribute_value)
        return 0
    if ticket not in _ticket_names(backend):
        raise CommandFailed(Exit.NOSUCH, f"No such ticket '{ticket}'")
    state = _ticket_state(backend, ticket)
    if state is not None and "force" not in parsed and is_true(state.get("granted")):
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, _format_revoke_warning(ticket))
    if state is not None:
        _delete_ticket_state(backend, ticket)
    if not output.is_xml:
        output.print_line(f"Cleaned up {ticket}")
    return 0


class TicketUpdate(msgspec.Struct):
    """All the changes that one call requests.

    One call can request several: booth, the ticket manager, grants a ticket and records its owner, term and expiry in a
    single call.
    """

    values: dict[str, str] = msgspec.field(default_factory=dict)
    deleted_names: list[str] = msgspec.field(default_factory=list)
    has_grant_or_revoke: bool = False  # --grant or --revoke was given


def parse_update(parsed: ParsedArgs) -> TicketUpdate:
    """Return the changes that the options request. The last assignment to an attribute wins."""
    return TicketUpdate(
        values=dict(_assignments(parsed)),
        deleted_names=parsed.get_all("delete-attr"),
        has_grant_or_revoke="grant" in parsed or "revoke" in parsed,
    )


def _assignments(parsed: ParsedArgs) -> list[tuple[str, str]]:
    """Return the assigned names and values in order. A pair of -S and -v takes the position of its second option."""
    options = list(enumerate(parsed.items))
    by_position = {index: _ATTRIBUTE_BY_OPTION[key] for index, (key, _) in options if key in _ATTRIBUTE_BY_OPTION}
    halves = [(index, key, text) for index, (key, text) in options if key in ("set-attr", "attr-value")]
    for start in range(0, len(halves), 2):
        pair = {key: text for _, key, text in reversed(halves[start : start + 2])}  # Errors name the first.
        name, value = pair.get("set-attr"), pair.get("attr-value")
        if name is None:
            raise CommandFailed(Exit.USAGE, f"-v {value} belongs to no attribute: add -S NAME")
        if not name or not value:
            raise CommandFailed(Exit.USAGE, f"-S {name} lacks its value: add -v VALUE")
        by_position[halves[start + 1][0]] = name, value
    return [by_position[index] for index in sorted(by_position)]


def _apply_update(
    output: CommandOutput, parsed: ParsedArgs, backend: Backend, ticket: str, update: TicketUpdate
) -> int:
    if "force" not in parsed and update.has_grant_or_revoke:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV,
            f"Nothing was changed. Granting '{ticket}' while another site holds it runs its resources twice, and "
            "revoking it applies their loss-policy.\n"
            "Check the other sites, then confirm with --force",
        )
    if "force" not in parsed and "granted" in update.values:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, "Nothing was changed: granting and revoking need --force")
    if "force" not in parsed and "granted" in update.deleted_names:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, _format_revoke_warning(ticket))
    _change_ticket(backend, ticket, update.values, update.deleted_names, output.call.wall_clock())
    return 0


def _format_revoke_warning(ticket: str) -> str:
    return (
        f"This revokes '{ticket}', and the loss-policy of its constraints takes effect (crm_ticket -t {ticket} --constraints shows "
        "them); use --standby first to avoid that. To revoke it anyway, use --force"
    )


# Access to the ticket state, which is stored in the status section of the CIB.


def _ticket_states(backend: Backend) -> list[etree._Element]:
    """Return all ticket_state elements."""
    data = backend.query(xpath="/cib/status/tickets", pretty=False)
    return list(parse_fragment(data).iterchildren("ticket_state")) if data is not None else []


def _ticket_state(backend: Backend, ticket: str) -> etree._Element | None:
    return next((e for e in _ticket_states(backend) if e.get("id") == ticket), None)


def _ticket_names(backend: Backend) -> list[str]:
    """Return the tickets that have a state, followed by those that appear only in constraints."""
    names = [str(e.get("id")) for e in _ticket_states(backend)]
    names += [str(e.get("ticket")) for e in _ticket_constraints(backend, None)]
    return list(dict.fromkeys(names))


def _ticket_constraints(backend: Backend, ticket: str | None) -> list[etree._Element]:
    data = backend.query(section="constraints", pretty=False)
    root = parse_fragment(data or b"<constraints/>")
    return [e for e in root.iterchildren("rsc_ticket") if ticket is None or e.get("ticket") == ticket]


def _change_ticket(
    backend: Backend, ticket: str, values: Mapping[str, str], deleted_names: Sequence[str], now: float
) -> None:
    """Apply all changes in one CIB update, so that a new grant never appears with the previous grant's attributes.

    A new grant also sets `last-granted`.
    """
    old_state = _ticket_state(backend, ticket)
    if old_state is None and not values:
        return
    new_values = dict(values)
    if is_true(values.get("granted")) and (old_state is None or not is_true(old_state.get("granted"))):
        new_values["last-granted"] = str(int(now))
    element = etree.Element("ticket_state", new_values | {"id": ticket})
    if old_state is not None and deleted_names:
        for key, value in old_state.attrib.items():
            if key not in deleted_names and key not in new_values:
                element.set(key, value)
        backend.change(
            "replace",
            xpath=f"/cib/status/tickets/ticket_state[@id={_xpath_literal(ticket)}]",
            xml=etree.tostring(element),
        )
        return
    status = etree.Element("status")
    etree.SubElement(status, "tickets").append(element)
    backend.change("modify", section="status", xml=etree.tostring(status), allow_create=True)


def _delete_ticket_state(backend: Backend, ticket: str) -> None:
    if _ticket_state(backend, ticket) is None:
        raise CommandFailed(Exit.NOSUCH, f"Ticket '{ticket}' has no state")
    backend.change("delete", xpath=f"/cib/status/tickets/ticket_state[@id={_xpath_literal(ticket)}]")


def _xpath_literal(text: str) -> str:
    if "'" in text:
        raise CommandFailed(Exit.USAGE, f"{text!r} cannot be the name of a ticket")
    return f"'{text}'"
