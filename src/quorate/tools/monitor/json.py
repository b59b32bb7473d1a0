"""Renders the cluster status as JSON. Each element of the XML output becomes an object, with a list of children for
each tag.
"""

from __future__ import annotations

import json
from typing import Any

import msgspec
from lxml import etree

from .formatting import format_iso_time
from .status import ClusterStatus, cancelled_fence_records
from .xml import add_status_sections

_BOOLEANS = {"true": True, "false": False}


def render(status: ClusterStatus) -> str:
    root = etree.Element("status")
    add_status_sections(root, status)
    value = as_object(root)
    if status.reply is not None:
        reply = status.reply
        value["cluster"] = {
            "name": reply.cluster,
            "node": reply.node,
            "engine": reply.engine,
            "quorate": reply.quorate,
            "votes": reply.votes,
            "expected_votes": reply.expected_votes,
            # what the partition may do, out of "keep" (resources running), "fence", "write" and "take-over"
            "rights": list(reply.rights),
            "view": list(reply.view),  # the ID of the current membership
            "epoch": reply.epoch,  # a number that grows with each membership change; not the CIB's epoch
            "state": reply.controller_state,
        }
        value["links"] = [
            {"peer": link.peer, "link": link.link, "kind": link.kind, "address": link.address, "up": link.up}
            for link in reply.links
        ]
        # each node's last known commitment to self-fence
        value["promises"] = msgspec.to_builtins(reply.promises)
        if status.options.fence_level and (cancelled_records := cancelled_fence_records(status)):
            value["cancelled_fencings"] = [
                {
                    "action": record.action,
                    "target": record.target,
                    "client": record.client,
                    "origin": record.origin,
                    "reason": record.reason,
                    "completed": format_iso_time(record.ended_at),
                }
                for record in cancelled_records
            ]
    value["banners"] = list(status.top_lines)
    return json.dumps(value, indent=2, ensure_ascii=False) + "\n"


def as_object(element: etree._Element) -> dict[str, Any]:
    """Convert an element to a dict: attributes become members ("true" and "false" as booleans), and children become
    lists by tag.
    """
    value: dict[str, Any] = {str(name): _BOOLEANS.get(str(text), str(text)) for name, text in element.attrib.items()}
    for child in element.iterchildren(etree.Element):
        value.setdefault(str(child.tag), []).append(as_object(child))
    return value
