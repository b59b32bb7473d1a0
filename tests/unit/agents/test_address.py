"""Tests of the file of ocf:quorate:address: its metadata, and how it finds quorate's modules."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from lxml import etree

import quorate
from quorate.model.addresses.parameters import AddressParameters, parse_address_parameters
from quorate.model.agents import parse_metadata

AGENT = Path(__file__).parents[3] / "agents/resource/quorate/address"
STOCK_AGENT = Path("/usr/lib/ocf/resource.d/heartbeat/IPaddr2")


def metadata() -> bytes:
    return subprocess.run([AGENT, "meta-data"], capture_output=True, check=True).stdout


def test_the_defaults_in_the_metadata_are_the_real_ones() -> None:
    assert parse_metadata(metadata()).reload_action is None
    contents = etree.fromstring(metadata()).iterfind("parameters/parameter/content")
    defaults = {content.getparent().get("name"): content.get("default", "") for content in contents}
    assert parse_address_parameters(defaults | {"ip": "192.0.2.10"}) == AddressParameters(ip="192.0.2.10")


@pytest.mark.skipif(not STOCK_AGENT.exists(), reason="needs resource-agents")
def test_the_metadata_has_all_parameters_of_ipaddr2() -> None:
    lines = (line for line in STOCK_AGENT.read_text().splitlines() if line.startswith("<parameter name="))
    stock_names = {line.split('"')[1] for line in lines}
    assert "ip" in stock_names and stock_names <= set(etree.fromstring(metadata()).xpath("//parameter/@name"))


@pytest.mark.parametrize("directory", ["share/quorate/ocf/resource.d/quorate", "copied"])
def test_the_agent_runs_with_the_python_of_the_installation(directory: str, tmp_path: Path) -> None:
    agent = tmp_path / directory / "address"
    agent.parent.mkdir(parents=True)
    shutil.copy(AGENT, agent)
    (tmp_path / "link").symlink_to(agent)
    (tmp_path / "pyvenv.cfg").touch()
    (tmp_path / "bin").mkdir()
    source = Path(quorate.__path__[0]).parent
    (tmp_path / "bin/python3").write_text(f'#!/bin/sh\nshift\nPYTHONPATH={source} exec {sys.executable} "$@"\n')
    (tmp_path / "bin/python3").chmod(0o755)
    (tmp_path / "bin/quorate").touch()
    (tmp_path / "commands").mkdir()
    (tmp_path / "commands/quorate").symlink_to(tmp_path / "bin/quorate")

    def validate(ip: str) -> tuple[int, str]:
        environment = {"PATH": "/usr/bin:/bin", "QUORATE_CONFIG": str(tmp_path / "none"), "OCF_RESKEY_ip": ip}
        environment |= {"HA_SBIN_DIR": str(tmp_path / "commands")} if directory == "copied" else {}
        argv = [tmp_path / "link", "validate-all"]
        done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr

    assert validate("192.0.2.10") == (0, "")
    code, errors = validate("224.0.0.18")
    assert code == 6 and errors.startswith("ocf-exit-reason:224.0.0.18 is not an address")
