"""Tests for what editors and web pages leave in files: byte order marks and invisible characters."""

from __future__ import annotations

import importlib.util
import os
from collections.abc import Callable
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType, SimpleNamespace
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest

from quorate.arbiter_servers.lock_service import etcd_store
from quorate.arbiter_servers.witness.config import FenceDeviceConfig
from quorate.arbiter_servers.witness.power import resolve_parameters
from quorate.host.arbiters.lock import read_token
from quorate.model.files.saved_text import NotText, secret_in, text_of
from quorate.model.text.escaping import invisible_character_names, replace_invisible
from tests import REPO_ROOT


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("interval=10s\u00a0timeout=120s", "interval=10s timeout=120s"),
        ("ip=10.0.0.1\u200b", "ip=10.0.0.1"),
        ("\ufeffprimitive a Dummy", "primitive a Dummy"),
        ("params\u3000ip=10.0.0.1", "params ip=10.0.0.1"),
        ("sticki\u00adness", "stickiness"),
        ("für\u202f\u200etimeout=3", "für timeout=3"),
        ("group g a\u2028group h b", "group g a\ngroup h b"),
        ("主\u3000库 👩\u200d💻 می\u200cخواهم", "主\u3000库 👩\u200d💻 می\u200cخواهم"),  # these belong there
    ],
)
def test_invisible_characters_are_read_as_what_was_meant(typed: str, meant: str):
    assert replace_invisible(typed) == meant
    assert bool(invisible_character_names(typed)) is (typed != meant)


def test_invisible_characters_have_names():
    assert invisible_character_names("a\u00a0b\u00a0\ufeffc") == (
        "no-break space (U+00A0)",
        "zero width no-break space (U+FEFF)",
    )


def test_a_configuration_keeps_quoted_text_unchanged():
    written = 'a =\u00a01  # über\u00a0alles\nb = "x\u00a0y"\nc = \'x\u00a0y\'\u00a0\nd = """\n"x\u00a0y"\n"""\n'
    assert text_of(written.encode()) == written.replace("=\u00a01", "= 1").replace("'\u00a0\n", "' \n")


def agent(path: str) -> ModuleType:
    """Import an agent's program. It also runs without quorate, so it has its own reader."""
    loader = SourceFileLoader(Path(path).name, str(REPO_ROOT / "agents" / path))
    spec = importlib.util.spec_from_loader(loader.name, loader)
    assert spec is not None
    module = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


def read_by_alerts(path: Path) -> str:
    with patch.dict(os.environ, smtp_password_file=str(path)):
        secret: str = agent("alert/alerting.py").secret("smtp_password_file")
    return secret


def read_by_the_lock(path: Path) -> str:
    given = SimpleNamespace(client="", parts=urlsplit("http://127.0.0.1:1"), interface="json", token_file=str(path))
    with patch.dict(os.environ, OCF_RESKEY_CRM_meta_on_node="n1"):
        token: str = agent("resource/quorate/lock").Service(given).token
    return token


READERS: dict[str, Callable[[Path], str]] = {
    "all": lambda path: secret_in(path.read_bytes()),
    "alerts": read_by_alerts,
    "etcd": lambda path: etcd_store._read_password(str(path)),
    "witness": lambda path: resolve_parameters(
        FenceDeviceConfig(agent="fence_ipmilan", parameters={"password": f"@{path}"})
    )["password"],
}


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    "saved",
    [
        b"s3 cret",
        b"s3 cret\n",
        b"\xef\xbb\xbfs3 cret\r\n",
        b"s3 cret\n\xef\xbb\xbf",
        "s3 cret\r\n".encode("utf-16"),
        "\ufeffs3 cret\r\n".encode("utf-16-be"),
        b"\ns3 cret\n\n",
    ],
)
def test_no_reader_takes_editor_residue_for_a_part_of_the_secret(reader: str, saved: bytes, tmp_path: Path):
    (tmp_path / "secret").write_bytes(saved)
    assert READERS[reader](tmp_path / "secret") == "s3 cret"


@pytest.mark.parametrize(
    ("saved", "cause"),
    [
        ("s3crät".encode("latin-1"), "byte 4 is not UTF-8"),
        (b"\xef\xbb\xbfs3cr\xe4t", "byte 7 is not UTF-8"),
        ("s3cret".encode("utf-16")[:-1], "byte 12 is not UTF-16"),
        ("s3cret".encode("utf-16-be"), "UTF-16 without a byte order mark"),
        ("\ufeffs3cret".encode("utf-32-le"), "is UTF-32"),
        ("\ufeffs3cret".encode("utf-32-be"), "is UTF-32"),
        ("s3crät".encode("utf-16-le"), "UTF-16 without a byte order mark"),
    ],
)
def test_a_secret_in_another_encoding_is_refused(saved: bytes, cause: str):
    with pytest.raises(NotText, match=cause):
        secret_in(saved)


TOKEN_READERS: dict[str, Callable[[Path], str]] = {
    "arbiter": lambda path: read_token(str(path)),
    "resource agent": read_by_the_lock,
    "fence agent": lambda path: str(agent("fence/fence_quorate_witness").token(str(path))),
}


@pytest.mark.parametrize("reader", TOKEN_READERS)
@pytest.mark.parametrize("saved", [b"t0ken", b"t0ken\n", b"\xef\xbb\xbft0ken\r\n", b"t0ken \n\xef\xbb\xbf"])
def test_no_reader_takes_editor_residue_for_a_part_of_the_token(reader: str, saved: bytes, tmp_path: Path):
    (tmp_path / "token").write_bytes(saved)
    (tmp_path / "token").chmod(0o600)
    assert TOKEN_READERS[reader](tmp_path / "token") == "t0ken"
