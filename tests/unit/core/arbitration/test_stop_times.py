"""Tests for the longest stop timeout, wherever it is configured. It bounds how long a lost node may keep its
services.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.quorum.stop_timeouts import (
    clean_stop_ms,
    longest_configured_stop_ms,
    longest_stop_ms,
    stop_timeout_ms,
)
from quorate.model.cib import Cib
from tests import build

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


A, B, C = map(build.primitive, "abc")


@pytest.mark.parametrize(
    ("resources", "orders", "seconds"),
    [
        (A + B + C, [], 20),
        (f'<group id="g">{A}{B}{C}</group>', [], 60),
        (A + B + C, ["ab", "ac"], 40),
        (f'{A}<group id="g">{B}{C}</group>', ["ag"], 60),
        (build.clone("p", A, promotable="true"), [], 40),
        (A + B + C, ["ab", "ba"], 40),
    ],
    ids=["independent", "group", "branches", "order and group", "demotion", "loop"],
)
def test_stops_that_wait_for_each_other_add_up(resources: str, orders: list[str], seconds: int) -> None:
    cib = build.cib(
        resources, "".join(f'<rsc_order id="{pair}" first="{pair[0]}" then="{pair[1]}"/>' for pair in orders)
    )
    assert clean_stop_ms(cib) == seconds * 1_000
    assert longest_configured_stop_ms(cib) == 20_000  # Assumed promises stay those of earlier releases.
