"""Tests that parsers accept or reject huge numbers and long texts without an unexpected exception, and without much
work.
"""

from __future__ import annotations

from ipaddress import ip_address

import pytest

from quorate.detector import probes
from quorate.model.files import keepalived
from quorate.model.rules.date_spec import Range, parse_range
from quorate.model.state.history import LineageProgress, parse_lineages_comment
from quorate.model.values import INTEGER_MAX
from quorate.storage.volume_export.driver import port_of

HUGE = "9" * 5_000  # `int` rejects more than 4,300 digits
DIGEST = "0123456789abcdef"


def _comment(lineage: object, index: object) -> bytes:
    return f"<cib/><!-- quorate-lineages {lineage}:{DIGEST}:{index} -->\n".encode()


@pytest.mark.parametrize(("lineage", "index"), [(HUGE, 1), (1, HUGE)], ids=["lineage", "index"])
def test_a_lineages_comment_with_a_huge_number_is_ignored(lineage: object, index: object) -> None:
    assert parse_lineages_comment(_comment(lineage, index)) == ()


def test_a_lineages_comment_holds_64_bit_numbers() -> None:
    highest = 2**64 - 1
    assert parse_lineages_comment(_comment(highest, highest)) == (LineageProgress(highest, DIGEST, highest),)


def test_only_lines_that_resemble_an_address_are_converted(monkeypatch: pytest.MonkeyPatch) -> None:
    converted: list[str] = []

    def convert(word: str) -> object:
        converted.append(word)
        return ip_address(word)

    monkeypatch.setattr(probes, "ip_address", convert)
    text = "a {\n" * 66_000 + "127.0.0.1/8\n::1\n" + "a:\n" * 66_000
    assert probes.parse_addresses(text) == {"127.0.0.1", "::1"}
    assert sorted(converted) == ["127.0.0.1", "::1", "a:"]


@pytest.mark.parametrize(
    ("value", "router_id"), [("000001" + HUGE, None), ("0" * 5_000 + "7", 7)], ids=["huge", "leading zeros"]
)
def test_every_digit_of_a_vrrp_router_id_counts(value: str, router_id: int | None) -> None:
    (instance,) = keepalived.parse(f"vrrp_instance a {{\n virtual_router_id {value}\n}}\n").instances
    assert instance.router_id == router_id


def test_a_huge_bound_of_a_date_range_is_capped() -> None:
    assert parse_range(f"1-{HUGE}") == Range(1, INTEGER_MAX)


def test_a_superscript_digit_is_not_a_port() -> None:
    assert port_of("127.0.0.1:²", 3260) == 3260
