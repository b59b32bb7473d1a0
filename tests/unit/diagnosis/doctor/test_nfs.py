"""Tests for the finding about a storage set with NFS exports that was created before there was an agent for their
clients.
"""

from __future__ import annotations

import ipaddress

from quorate.diagnosis.doctor import Severity
from quorate.model.cib import Cib
from quorate.storage.commands.arguments import ExportProtocol
from tests.unit.storage.commands.configuration import with_set

from .clusters import POWER, WEB, diagnosed, facts, pair_cib, started

BARE = pair_cib(POWER, WEB, status=started("power"))


def found(configuration: Cib) -> list[tuple[Severity, tuple[str, ...]]]:
    findings = diagnosed(facts(configuration=configuration)).findings
    return [
        (candidate.severity, candidate.remedy_lines)
        for candidate in findings
        if candidate.code == "storage-nfs-clients"
    ]


def test_files_that_cannot_leave_a_controller_are_found() -> None:
    address = ipaddress.ip_interface("10.0.0.11/24")
    assert found(with_set(BARE, ("n1", "n2"), export=ExportProtocol.NFS, address=address)) == []
    old = with_set(BARE, ("n1", "n2"), export=ExportProtocol.NFS, address=address)
    for element in [element for element in old.root.iter("primitive") if element.get("type") == "NfsClients"]:
        group = element.getparent()
        assert group is not None
        group.remove(element)
    ((severity, lines),) = found(old)
    assert severity is Severity.WARNING and 'directories="/srv/md11/lun"' in lines[0]
    assert lines[1] == "crm configure modgroup nas-md11 add clients-nas-md11 before export-md11-lun"
