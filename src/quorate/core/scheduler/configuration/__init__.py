"""Reads the configuration section of a CIB into values."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from quorate.model.cib.document import element_xpath
from quorate.model.sentences import say

from ..cluster import PRIMITIVE, NodeSettings
from ..cluster.queries import operation_settings, parameters
from .options import read_cluster_settings
from .reader import Reader
from .resources import Inventory

if TYPE_CHECKING:
    from lxml import etree

_find_fallible_options = element_xpath(
    "configuration/descendant::op[@on-fail or @interval-origin]"
    " | configuration/descendant::nvpair[@name='on-fail' or @name='interval-origin']"
)


def read_configuration(cib: etree._Element, now: int) -> Inventory:
    reader = Reader(cib, now)
    if cib.find("configuration") is None:
        reader.warn("no-configuration", say("warnings.no-configuration"), level="error")
    inventory = Inventory(reader, read_cluster_settings(reader, now))
    if inventory.cluster.fencing_enabled and not inventory.cluster.have_fencing_device and inventory.slots:
        primitives = [slot.settings for slot in inventory.slots if slot.settings.kind is PRIMITIVE]
        waiting_ids = dict.fromkeys(rsc.definition.id for rsc in primitives if not rsc.skips_fencing)
        if not any(rsc.skips_fencing for rsc in primitives):
            reader.warn("no-fencing-device", say("warnings.no-fencing-device"), level="error")
        elif waiting_ids:  # Harmless services need no device.
            reader.warn("no-fencing-device", say("overlap.needs-device", resources=tuple(waiting_ids)), level="error")
    return inventory


def review_agent_settings(inventory: Inventory, nodes: Sequence[NodeSettings]) -> None:
    """Read the parameters and operations that may have a problem or a rule, so that the reader knows of them."""
    reader = inventory.reader
    if not reader.may_vary and not _find_fallible_options(reader.root):
        return
    for rsc in dict.fromkeys(slot.settings for slot in inventory.slots if slot.settings.kind is PRIMITIVE):
        for node in nodes if rsc.parameters_vary else ():
            parameters(rsc, node)
        configured = [(op.name, op.interval_ms) for op in rsc.definition.operations if op.is_enabled]
        for task, interval_ms in dict.fromkeys([("start", 0), ("stop", 0), *configured]):
            reader.messages += operation_settings(rsc, None, task, interval_ms).messages
