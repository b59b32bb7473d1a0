"""Convert or report resource settings that Pacemaker 2 honours, and quorate does not."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib, apply
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.cib.options import literal_option_values
from quorate.model.cib.resolved import resolved
from quorate.model.sentences import say

from . import BehaviourDifference


def convert_fence_actions(cib: Cib) -> None:
    """Give each fence device with `action=off` the option that keeps a fenced node off in quorate."""
    for device_id in _devices_that_power_off(cib):
        apply(cib, set_pair(cib, resource_location(cib, device_id, "instance_attributes"), "pcmk_reboot_action", "off"))


def spelling_differences(cib: Cib) -> Iterator[BehaviourDifference]:
    converted_ids = _devices_that_power_off(cib)
    for primitive in resolved(cib).primitives():
        if primitive.id in converted_ids:
            yield BehaviourDifference(place=primitive.id, consequence=say("migration.action-off"))
        elif primitive.is_fence_device and primitive.parameters().get("action", "") not in ("", "reboot"):
            yield BehaviourDifference(place=primitive.id, consequence=say("migration.action-ignored"))
        elif primitive.agent.startswith(("lsb:/", "service:/")):
            yield BehaviourDifference(place=primitive.id, consequence=say("migration.script-path"))


def _devices_that_power_off(cib: Cib) -> list[str]:
    # Pacemaker 3 ignores the parameter, so its fenced nodes reboot.
    if not all(version.startswith(("1.", "2.")) for version in literal_option_values(cib, "dc-version")):
        return []
    return [
        device.id
        for device in resolved(cib).primitives()
        if device.is_fence_device
        and device.parameters().get("action") == "off"
        and "pcmk_reboot_action" not in device.parameters()
    ]
