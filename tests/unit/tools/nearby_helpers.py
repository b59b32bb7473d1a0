"""A helper that locates a resource, shared by test_nearby.py and other test files."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import unpack
from quorate.tools.commands import resources
from quorate.tools.pacemaker_commands import resource_request

NOW = 1_700_000_000


def places(text: bytes, name: str, *, narrowed: bool) -> list[resources.ResourceLocation]:
    root = etree.fromstring(text)
    if narrowed:
        resource_request.narrow_cib(root, name)
    cluster = unpack(root, NOW)
    return resources.resource_locations(resources.require_resource(cluster, name, anonymous=True), name)
