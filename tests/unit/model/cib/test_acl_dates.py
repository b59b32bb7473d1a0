"""Tests for ACLs that a date rule enables: the time of the change decides, on every replica."""

from __future__ import annotations

import pytest

from quorate.core.replication.apply import cib_operation_for
from quorate.model import entries
from quorate.model.cib import Cib, apply

TEXT = b"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config>
<cluster_property_set id="o"><rule id="r" score="0"><date_expression id="e" operation="gt" start="1970-01-01 01:00:00Z"/></rule>
<nvpair id="a" name="enable-acl" value="true"/></cluster_property_set></crm_config><nodes/><resources/><constraints/></configuration>
<status/></cib>"""


@pytest.mark.parametrize(("at", "allowed"), [(3_600, True), (3_601, False)])
def test_a_user_without_rights_is_refused_from_that_second_on(at: int, allowed: bool) -> None:
    change = entries.Change(
        request_id="q",
        origin="n1",
        client="cibadmin",
        user="ann",
        kind="create",
        section="resources",
        allow_create=True,
        at=at,
        xml=b'<primitive id="p" class="ocf" provider="heartbeat" type="Dummy"/>',
    )
    assert (apply(Cib.parse(TEXT), cib_operation_for(change)).rc == 0) is allowed
