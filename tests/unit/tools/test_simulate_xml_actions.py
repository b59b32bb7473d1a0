"""Tests of how crm_simulate's XML marks blocked actions."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools.simulate.summary import SummaryLine
from quorate.tools.simulate.xml import add_resource_action


@pytest.mark.parametrize(
    ("text", "reason", "blocked"),
    [
        ("", None, None),
        ("  blocked", None, "true"),
        ("  due to no quorum", "no quorum", None),
        ("  due to no quorum (blocked)", "no quorum", "true"),
    ],
)
def test_blocked_is_an_attribute_and_not_a_reason(text: str, reason: str | None, blocked: str | None) -> None:
    parent = etree.Element("actions")
    add_resource_action(parent, SummaryLine(verb="Stop", resource="web", details="n1", reason=text))
    assert (parent[0].get("reason"), parent[0].get("blocked")) == (reason, blocked)
