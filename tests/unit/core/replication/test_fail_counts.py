"""The `on-fail` in effect decides whether a failed start counts, as it does in a running Pacemaker 2.1.5."""

from __future__ import annotations

import pytest

from quorate.core.replication.apply import ApplyContext, apply_entry
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib, status
from tests.build import primitive
from tests.entries import make_result

IGNORE = '<nvpair id="v" name="on-fail" value="ignore"/>'
SHARED = '<operations id="shared"><op id="o" name="start" interval="0" on-fail="ignore"/></operations>'


def ignore_if(condition: str) -> str:
    return f'<meta_attributes id="d"><rule id="r" score="0"><{condition} id="e"/></rule>{IGNORE}</meta_attributes>'


@pytest.mark.parametrize(
    ("operations", "defaults", "count"),
    [
        ('<operations id-ref="shared"/>', "", None),
        ("", ignore_if('op_expression name="start"'), None),
        ("", ignore_if('op_expression name="monitor"'), "INFINITY"),
        ("", ignore_if('rsc_expression type="Other"'), "INFINITY"),
        ("", ignore_if('date_expression operation="lt" end="2001-01-01"'), "INFINITY"),
        ("", ignore_if('date_expression operation="gt" start="2001-01-01"'), None),
    ],
)
def test_rules_and_references_count(operations, defaults, count) -> None:
    resources = primitive("web", operations) + primitive("other", SHARED)
    text = f"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/><nodes/>
    <resources>{resources}</resources><constraints/><op_defaults>{defaults}</op_defaults></configuration><status/></cib>"""
    failure = make_result(key="1:1:0:u", resource="web", operation="start", rc=1, changed_at=1_700_000_000)
    state = ReplicatedState(cib=Cib.parse(text.encode()))
    apply_entry(state, failure, ApplyContext(feature_set="3.16.1", can_commit_configuration=True))
    assert status.get_attribute(state.cib, "n1", "fail-count-web#start_0") == count
