"""Tests for the longest stop timeout, wherever it is configured. It bounds how long a lost node may keep its
services.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.quorum.stop_timeouts import longest_stop_ms, stop_timeout_ms
from quorate.model.cib import Cib

PAIR = '<meta_attributes id="t">{}<nvpair id="v" name="timeout" value="5min"/></meta_attributes>'
RULE = '<rule id="r" score="0"><date_expression id="e" operation="lt" end="2020-01-01"/></rule>'


@pytest.mark.parametrize(
    "stop",
    [
        '<op id="o" name="stop" interval="0" timeout="5min"/>',
        f'<op id="o" name="stop" interval="0">{PAIR.format("")}</op>',
        f'<op id="o" name="stop" interval="0">{PAIR.format(RULE)}</op>',
    ],
    ids=["attribute", "meta attribute", "under a rule"],
)
def test_the_timeout_counts_wherever_it_is_configured(stop: str) -> None:
    cib = Cib.empty()
    resources = cib.section("resources")
    assert resources is not None

    resources.append(
        etree.fromstring(
            f'<primitive id="a" class="ocf" provider="p" type="d"><operations>{stop}</operations></primitive>'
        )
    )
    cib.invalidate_caches()
    assert longest_stop_ms(cib) == stop_timeout_ms(cib, "a") == 300_000
