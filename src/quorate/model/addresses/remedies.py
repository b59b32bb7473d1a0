"""The commands that `quorate doctor`, the status and `quorate prove` offer for a virtual IP."""

from __future__ import annotations

import shlex

from quorate.model.cib.document import Element

from .reports import ADDRESS_AGENT


def agent_change_command(primitive: Element) -> str:
    """Return the command that turns an IPaddr2 or IPaddr primitive into an `ocf:quorate:address`.

    The address then follows the carrier of its NIC. Parameters, operations and constraints stay, and the address is
    restarted once. If the agent comes from a template, the command changes the template.
    """
    owner_id = primitive.get("template") or primitive.get("id") or ""
    # An XML ID has no character that the shell would interpret inside these quotes.
    substitution = f"s/ {owner_id} IPaddr2?/ {owner_id} {ADDRESS_AGENT}/"
    return f"crm configure filter \"sed -E '{substitution}'\" {shlex.quote(owner_id)}"
