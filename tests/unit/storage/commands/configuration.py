"""Build a CIB with a storage set as `quorate storage create` writes it, optionally with defects."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Interface, IPv6Interface

from quorate.model.cib import Cib
from quorate.model.storage.storage_sets import storage_of
from quorate.storage.commands import layout
from quorate.storage.commands.arguments import CreateSetRequest, ExportProtocol, VolumeRequest
from quorate.tools.shell.insertion import insert
from quorate.tools.shell.language.parse import parse, parsed_object_kind
from quorate.tools.shell.language.sets import ParseContext


def _agent(spec: str) -> tuple[str, str | None, str]:
    standard, provider, kind = spec.split(":")
    return standard, provider, kind


def with_set(
    cib: Cib,
    nodes: Sequence[str],
    changes: dict[str, str] | None = None,
    *,
    without: Sequence[str] = (),
    export: ExportProtocol = ExportProtocol.ISCSI,
    address: IPv4Interface | IPv6Interface | None = None,
) -> Cib:
    """Return a copy of the CIB with the set md11. `changes` replaces words in its commands, and `without` omits IDs."""
    request = CreateSetRequest(
        name="md11",
        disks=("/dev/shelf/d0", "/dev/shelf/d1"),
        volumes=(VolumeRequest(name="lun"),),
        home=nodes[0],
        export=export,
        ports=("san1",),
        address=address,
        clients="10.0.0.0/24",
    )
    result = cib.copy()
    context = ParseContext(find_element=result.find_id, resolve_agent=_agent, has_legacy_acls=False)
    for line in layout.storage_set_commands(request, storage_of(result.root), nodes, {"lun": "5e711000"}, 1):
        if line[1] not in without:
            words = [(changes or {}).get(word, word) for word in line]
            element = parse([word for word in words if word], context)
            insert(result, parsed_object_kind(words, element), element)
    return result
