"""A compressed scheduler input is accepted as a configuration whatever its name, and is never overwritten."""

from __future__ import annotations

import bz2
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

from .fake_manager import CIB


@pytest.fixture
def saved(tmp_path: Path) -> Path:
    path = tmp_path / "pe-input-7.bz2"
    path.write_bytes(bz2.compress(CIB))
    return path


def run(path: Path, *words: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(words[0], *words[1:], environ={"CIB_file": str(path)})
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.mark.parametrize(
    "words",
    [
        ("cibadmin", "-Q"),
        ("crm_mon", "-1"),
        ("crm_resource", "--locate", "-r", "web"),
        ("crm", "configure", "show"),
        ("crm", "resource", "status"),
        ("crm_simulate", "-x", "pe-input-7.bz2"),
        ("crm_attribute", "-n", "x", "-G", "-d", "1"),
    ],
)
@pytest.mark.parametrize("name", ["pe-input-7.bz2", "saved.xml"])
def test_a_compressed_scheduler_input_is_read(saved: Path, words: tuple[str, ...], name: str) -> None:
    path = saved.rename(saved.with_name(name))
    code, out, err = run(path, *(str(path) if word == "pe-input-7.bz2" else word for word in words))
    assert code == 0 and ("web" in out or "1" in out), err


@pytest.mark.parametrize(
    "words",
    [
        ("crm_attribute", "-n", "cluster-name", "-v", "x"),
        ("crm", "-F", "configure", "property", "cluster-name=x"),
        ("cibadmin", "-E", "-f"),
    ],
)
def test_it_is_not_changed(saved: Path, words: tuple[str, ...]) -> None:
    before = saved.read_bytes()
    code, _, err = run(saved, *words)
    assert code != 0 and "is compressed" in err and "bunzip2 -k" in err
    assert saved.read_bytes() == before


def test_a_truncated_input_gives_a_clean_error(saved: Path) -> None:
    saved.write_bytes(saved.read_bytes()[:90])
    code, _, err = run(saved, "cibadmin", "-Q")
    assert code != 0 and "damaged or truncated" in err and len(err.splitlines()) == 1
    code, _, err = run(saved, "crm_verify", "-x", str(saved))
    assert code != 0 and "Traceback" not in err
