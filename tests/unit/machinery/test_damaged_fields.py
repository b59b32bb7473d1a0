"""A decoder refuses a field that the fuzzer has damaged, as it refuses other bad input."""

from __future__ import annotations

import socket
import struct

import pytest

from quorate.detector.core import config as detector
from quorate.host.probes import ProbeError, interface
from quorate.model.entries import Position
from quorate.model.files.problems import SettingsError
from quorate.model.state import files
from quorate.tools.shell.language import lexer

_LONG = b"9" * 5_000


@pytest.mark.parametrize("field", [b"generation=", b"promised=", b"lineage=", b"index=", b"bytes="])
def test_a_saved_state_with_thousands_of_digits_is_damaged(field: bytes) -> None:
    data = files.encode_generation(1, 2**64 - 1, Position(1, 1), b"<cib/>")
    assert files.decode_generation(1, data) is not None
    assert files.decode_generation(1, data.replace(field, field + _LONG)) is None


@pytest.mark.parametrize("field", [b"promised=", b"lineage=", b"generation=", b"journal="])
def test_a_promise_with_thousands_of_digits_is_damaged(field: bytes) -> None:
    promise = files.EpochPromise(promised_epoch=2**64 - 1)
    data = files.encode_promise(promise)
    assert files.parse_promise(data) == promise
    assert files.parse_promise(data.replace(field, field + _LONG)) is None


@pytest.mark.parametrize("attribute", [5, 7], ids=["gateway", "source"])
def test_a_route_with_a_truncated_address_is_a_probe_error(attribute: int) -> None:
    answer = struct.pack(
        "=IHHII12xHHIHH3s", 43, 24, 0, 1, 0, 8, 4, socket.if_nametoindex("lo"), 8, attribute, b"\x7f\0\0"
    )
    assert interface._parse_route(answer + b"\1", "127.0.0.1").interface == "lo"
    with pytest.raises(ProbeError, match="malformed"):
        interface._parse_route(answer, "127.0.0.1")


def test_a_netlink_error_with_an_impossible_number_is_a_probe_error() -> None:
    with pytest.raises(ProbeError, match="no route"):
        interface._parse_route(struct.pack("=IHHIIi16x", 36, 2, 0, 1, 0, -(2**31)), "127.0.0.1")


@pytest.mark.parametrize(
    ("count", "last"), [(100, "is not a MAC"), (101, "more than 100 mistakes"), (5_000, "more than 100 mistakes")]
)
def test_only_the_first_mistakes_of_a_file_are_listed(count: int, last: str) -> None:
    text = f'addresses = [{{ address = "127.0.0.2" }}]\nnodes = [{{ name = "n1", address = "127.0.0.1", macs = {["a"] * count} }}]'
    with pytest.raises(SettingsError) as refusal:
        detector.parse(text.encode(), "detect.toml")
    assert len(refusal.value.problems) == min(count, 101)
    assert last in str(refusal.value.problems[-1])


def test_a_line_of_the_shell_has_a_limited_number_of_words() -> None:
    assert len(lexer.split_line("a " * lexer.LINE_WORDS_MAX)) == lexer.LINE_WORDS_MAX
    with pytest.raises(lexer.LanguageError, match="more than 50000 words"):
        lexer.split_line("a " * (lexer.LINE_WORDS_MAX + 2))
