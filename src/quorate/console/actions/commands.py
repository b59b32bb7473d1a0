"""The command that each act stands for, as words of a command line.

Names come from the configuration, so they can be any word. `forever` stands behind the names of nodes because `crm node` would take a last
word such as `reboot` for a lifetime; resources are moved and cleaned up by `crm_resource`, as `crm resource` does it itself.
"""

from __future__ import annotations

from ..values import Act, Cleanup, Clear, Maintenance, Move, Run, Standby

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
            return ("crm_resource", "--quiet", "--move", "--resource", resource, *(("--node", node) if node else ("--force",)), *lifetime)
        case Clear(resource=resource):
            return ("crm_resource", "--quiet", "--clear", "--resource", resource)
        case Cleanup(resource=resource, node=node):
            return (
                "crm_resource", "--cleanup", *(("--resource", resource) if resource else ()), *(("--node", node) if node else ()),
            )  # fmt: skip
        case Run(resource=resource, on=on):
            return ("crm", "resource", "start" if on else "stop", resource)
    return None
