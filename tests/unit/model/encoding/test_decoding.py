"""Tests that every fault in JSON or msgpack is a DecodeError, and that names from the kernel become text that can be
sent.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

import msgspec
import pytest

from quorate.base import kernel
from quorate.host.services import survey
from quorate.model.encoding.decoding import DEPTH_MAX
from quorate.model.encoding.untrusted import ATTRIBUTE_CHARACTERS_MAX, decode_attribute, decode_bounded, decode_json
from quorate.model.state import link_faults


def nested(depth: int) -> str:
    return "[" * depth + "]" * depth


@pytest.mark.parametrize(
    "data", [nested(DEPTH_MAX + 1), "[" * 100_000, b'"\xe9"', '"\udce9"', '"\\ud800"', "9" * 5000, '["\\\\",' * 99]
)
def test_bad_json_is_a_decode_error(data: str | bytes) -> None:
    with pytest.raises(msgspec.DecodeError):
        decode_json(data)


@pytest.mark.parametrize(
    "text", [nested(DEPTH_MAX), json.dumps(['\\"' + "[" * 200, "\\", "{" * 200]), json.dumps([[]] * 200)]
)
def test_only_real_nesting_counts(text: str) -> None:
    assert decode_json(text) == json.loads(text)


@pytest.mark.parametrize(
    "data", [b"\x91" * 100 + b"\x00", b"\x91" * 100_000, b"\xa1\xe9", b"\x81\x80\x00", b"\xdc\xff\xff"]
)
def test_bad_msgpack_is_a_decode_error(data: bytes) -> None:
    with pytest.raises(msgspec.DecodeError):
        decode_bounded(msgspec.msgpack.Decoder(), data)


def test_an_attribute_is_bounded_and_has_only_characters() -> None:
    assert decode_attribute(json.dumps("x" * ATTRIBUTE_CHARACTERS_MAX), str) is None
    assert decode_attribute('["\\uffff\\u00e9"]', list[str]) == ["\ufffd\u00e9"]


def test_bytes_of_a_name_that_are_not_text_are_escaped() -> None:
    assert kernel.decode_name(b"caf\xe9") == kernel.decode_name(os.fsdecode(b"caf\xe9")) == "caf\\xe9"


def test_a_pid_file_whose_name_is_not_text_is_skipped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in (b"caf\xe9.pid", b"web.pid"):
        (tmp_path / os.fsdecode(name)).write_text(f"{os.getpid()}\n")
    monkeypatch.setattr(survey, "PID_DIRECTORY", str(tmp_path))
    assert list(survey.find_pid_files(lambda path: False)) == [str(tmp_path / "web.pid")]


def test_malformed_link_faults_count_as_none() -> None:
    assert link_faults.decode_faults('[["small-mtu","a","n2",0,"",' + "[" * 3000) == ()
    assert link_faults.decode_faults(f'[["small-mtu","a","n2",{10**30}]]') == ()


def test_names_are_escaped_at_every_depth() -> None:
    name = os.fsdecode(b"caf\xe9")
    assert kernel.decode_names({name: [(name, 1, None)]}) == {"caf\\xe9": [["caf\\xe9", 1, None]]}
