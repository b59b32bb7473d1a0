"""Gives a newly created `ocf:quorate:lock` the parameter `on_loss=reboot`.

The agent's own default stays, so that an upgrade reboots nobody. Files that are loaded or applied get no addition,
because loading the same file again would remove it, and restart everything behind the lock.
"""

from __future__ import annotations

from quorate.model.cib import Cib, apply
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.cib.resolved import PARAMETERS, resolve_resource

from .language.kinds import Element


def add_reboot_on_loss(cib: Cib, element: Element) -> list[str]:
    """Set `on_loss` if the new object is a lock without it, and return the notes for the user."""
    if element.tag != "primitive":
        return []
    resource = resolve_resource(element)
    if resource.agent != "ocf:quorate:lock" or resource.has_parameter_rules or "on_loss" in resource.parameters():
        return []
    cib.invalidate_caches()
    apply(cib, set_pair(cib, resource_location(cib, resource.id, PARAMETERS), "on_loss", "reboot"))
    return [
        f"{resource.id} gets on_loss=reboot: a node that loses the lock reboots unless its services stop within "
        "stop_ms. With on_loss=nothing, they can run twice"
    ]
