"""A text that XML cannot hold gets one clear refusal from every command, and changes nothing."""

from __future__ import annotations

from pathlib import Path

import click
import pytest
from lxml import etree

from quorate.cli.wrapper import run_and_exit
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute

CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/></nodes><resources><primitive id="r" class="ocf" provider="heartbeat" type="Dummy"/>
</resources><constraints/></configuration><status/></cib>"""
COLOURED = "\x1b[32msecret"
REFUSAL = "contains the character '\\x1b'"


def refusal_of(tmp_path: Path, name: str, *args: str) -> tuple[str, str]:
    path = tmp_path / "cib.xml"
    path.write_text(CIB)
    call, out, err = capturing_invocation(name, *args, environ={"CIB_file": str(path), "HOME": str(tmp_path)})
    assert execute(call) != 0
    assert path.read_text() == CIB
    return out.getvalue(), err.getvalue()


@pytest.mark.parametrize(
    "line",
    [
        "crm_attribute --node n1 --name a --update {}",
        "crm_attribute --name {} --update v",
        "crm_resource -r r -p a -v {}",
        "crm_resource -r r --element -p description -v {}",
        "crm_resource -r {} --delete -t primitive",
        "crm_ticket -t t --set-attr a --attr-value {} --force",
        "crm_simulate -L -u {}",
        "crm resource param r set a {}",
        "crm node attribute n1 set a {}",
        "crm configure primitive p Dummy description={}",
        "crm configure monitor r {}",
    ],
)
def test_a_control_character_is_named_without_its_value(tmp_path: Path, line: str) -> None:
    _, err = refusal_of(tmp_path, *line.format(COLOURED).split())
    assert REFUSAL in err and "secret" not in err


def test_the_refusal_is_part_of_an_xml_result(tmp_path: Path) -> None:
    out, _ = refusal_of(tmp_path, "crm_attribute", "--name", "a", "--update", COLOURED, "--output-as=xml")
    assert f"argument 4 {REFUSAL}" in etree.fromstring(out).findtext("status/errors/error", "")


@pytest.mark.parametrize(("name", "subject"), [("a b", "'a b'"), ("{a", "an argument"), ("{}", "an argument")])
def test_a_name_that_xml_forbids_is_refused(tmp_path: Path, name: str, subject: str) -> None:
    _, err = refusal_of(tmp_path, "crm_ticket", "-t", "t", "--set-attr", name, "--attr-value", "v", "--force")
    assert f"{subject} is not a valid name" in err


def test_quorates_own_commands_refuse_it_and_hide_no_other_error(capsys: pytest.CaptureFixture[str]) -> None:
    command = click.command()(click.argument("text")(lambda text: int(etree.Element("a", value=text).get("value"))))
    with pytest.raises(SystemExit, match="64"):
        run_and_exit(command, [COLOURED], keeps_umask=True)
    assert f"argument 1 {REFUSAL}" in capsys.readouterr().err
    with pytest.raises(ValueError, match="invalid literal"):
        run_and_exit(command, ["no number"], keeps_umask=True)
