"""Test the inputs, the output and the exit codes of `quorate prove`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from lxml import etree

from quorate.analysis.proof.inputs import with_cib_from_file
from quorate.analysis.proof.pictures import draw_table
from quorate.analysis.proof.proof import Proof
from quorate.cli.main import quorate
from quorate.model.cib import Cib
from tests.messages import has_message

from .proved import cib, devices, given, service

TOML = """cluster = "proved"
token_ms = 1000
node = "db1"
[quorum]
two_node = true
[[nodes]]
name = "db1"
id = 1
[[nodes]]
name = "db2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = { db1 = "10.0.0.1", db2 = "10.0.0.2" }
"""
SOUND = cib(devices(), service("web"))
BOX = '<bundle id="box"><podman image="x"/></bundle>'


def prove(directory: Path, configuration: Cib | bytes, *options: str, toml: str = TOML) -> Result:
    (directory / "quorate.toml").write_text(toml)
    data = configuration if isinstance(configuration, bytes) else configuration.serialize()
    (directory / "cib.xml").write_bytes(data)
    files = ("--config", str(directory / "quorate.toml"), "--cib", str(directory / "cib.xml"))
    return CliRunner().invoke(quorate, ["prove", *files, *options], standalone_mode=False)


def test_a_sound_cluster(tmp_path: Path) -> None:
    result = prove(tmp_path, SOUND)
    lines = result.output.splitlines()
    assert lines[0].startswith("db1 db2, ") and "Times assumed: web" in lines[0]
    assert lines[1] == "UNSAFE      none: no service ever had two owners"
    assert "STAYS DOWN  db1 and fence-db1 lose power            web, until somebody confirms that db1 is off" in lines
    assert lines[-1].endswith("Not simulated: what agents do inside")
    assert result.return_value == 1


def test_json_has_every_fault(tmp_path: Path) -> None:
    result = prove(tmp_path, cib(devices(), service("web", monitor="")), "--json")
    report = json.loads(result.output)
    faults = {fault["fault"]: fault for fault in report["faults"]}
    assert faults["web dies"]["verdict"] == "stays-down"
    assert faults["web dies"]["remedy"] == ["crm configure monitor web 10s:30s"]
    assert result.return_value == report["exit_code"] == 2


def test_a_fault_is_shown_again(tmp_path: Path) -> None:
    result = prove(tmp_path, SOUND, "--show", "c1")
    assert has_message(result.output.splitlines()[0], "proving.loses-power", node="db1")
    assert any(line.endswith("db2  web runs") for line in result.output.splitlines())
    assert result.return_value == 0


def test_pictures_are_svg_and_say_what_they_show(tmp_path: Path) -> None:
    picture = tmp_path / "picture.svg"
    prove(tmp_path, SOUND, "--show", "c1", "--svg", str(picture))
    assert _texts(picture)[:3] == ["no power", "db1 web", "db2 web"]
    proof = Proof(verdicts=[], services=("web",))
    assert draw_table(proof).startswith(b"<?xml")
    result = prove(tmp_path, SOUND, "--show", "c1", "--svg", str(tmp_path / "nowhere" / "picture.svg"))
    assert result.return_value == 3 and "No such file or directory" in result.output


def _texts(picture: Path) -> list[str]:
    return [element.text or "" for element in etree.parse(picture).getroot().iter("{http://www.w3.org/2000/svg}text")]


def test_what_a_change_makes_worse(tmp_path: Path) -> None:
    (tmp_path / "old.xml").write_bytes(SOUND.serialize())
    ban = '<rsc_location id="no" rsc="web" node="db2" score="-INFINITY"/>'
    result = prove(tmp_path, cib(devices(), service("web"), constraints=ban), "--against", str(tmp_path / "old.xml"))
    (line,) = [line for line in result.output.splitlines() if has_message(line, "proving.loses-power", node="db1")]
    assert line.startswith("worse") and "s -> STAYS DOWN: web: location constraint no" in line
    assert result.return_value == 2


def test_the_other_configuration_is_read_alike(tmp_path: Path) -> None:
    (tmp_path / "old.xml").write_bytes(cib(devices(), service("web"), BOX).serialize())
    old = with_cib_from_file(given(SOUND), str(tmp_path / "old.xml"))
    assert old.not_simulated == ("bundle box",) and old.cib.find_id("box") is None


@pytest.mark.parametrize(("operation", "word"), [("gt", "STAYS DOWN"), ("lt", "7 s")])
def test_date_rules_are_evaluated_for_today(operation: str, word: str, tmp_path: Path) -> None:
    """The node is banned from, or until, a day in 2025."""
    day = f'{"start" if operation == "gt" else "end"}="2025-01-01"'
    ban = (
        '<rsc_location id="ban" rsc="web"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" operation="eq" value="db2"/>'
        f'<date_expression id="day" operation="{operation}" {day}/></rule></rsc_location>'
    )
    result = prove(tmp_path, cib(devices(), service("web"), constraints=ban), "--show", "c1")
    assert result.output.strip().startswith(word)


@pytest.mark.parametrize(
    ("configuration", "options", "said"),
    [
        (b"no xml", (), "cib.xml: "),
        (cib(devices()), (), "has no services that can be simulated, so there is nothing to prove"),
        (
            SOUND.serialize().replace(b'uname="db', b'uname="web'),
            (),
            "belongs to another cluster: it has the nodes web1, web2",
        ),
        (
            SOUND.serialize().replace(b'uname="db', b'uname="\xc2\x9b2J'),  # this would clear the screen
            (),
            "it has the nodes \\x9b2J1",
        ),
        (SOUND, ("--show", "c99"), "there is no fault 'c99' here"),
        (SOUND, ("--against", "/nowhere"), "/nowhere: No such file or directory"),
    ],
)
def test_bad_input_has_one_message(
    configuration: Cib | bytes, options: tuple[str, ...], said: str, tmp_path: Path
) -> None:
    result = prove(tmp_path, configuration, *options)
    assert result.return_value == 3
    (line,) = result.output.splitlines()
    assert line.startswith("error: ") and said in line


def test_an_error_in_quorate_toml_is_reported_with_its_line(tmp_path: Path) -> None:
    result = prove(tmp_path, SOUND, toml=TOML.replace('node = "db1"', 'node = "db9"'))
    assert result.return_value == 3
    assert "quorate.toml, line 3: node: " in result.output


def test_what_cannot_be_simulated_is_left_out_and_named(tmp_path: Path) -> None:
    order = '<rsc_order id="o" first="box" then="web"/>'
    result = prove(tmp_path, cib(devices(), service("web"), BOX, constraints=order), "--show", "c1")
    assert result.output.startswith("   7 s      db1 loses power")
    assert result.return_value == 3
