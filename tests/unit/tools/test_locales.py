"""Commands read and write UTF-8 in any locale, and point out invisible characters in their arguments."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.shell.shells import CIB


@pytest.mark.parametrize("words", [("cibadmin", "--query"), ("crm", "configure", "show")])
def test_saved_output_is_utf8_in_every_locale(words: tuple[str, ...], tmp_path: Path):
    (tmp_path / "cib.xml").write_text(CIB.replace('id="a"', 'id="a" description="für 主库"'), encoding="utf-8")
    environment = {"CIB_file": str(tmp_path / "cib.xml"), "PYTHONIOENCODING": "latin-1", "PATH": "/usr/bin:/bin"}
    done = subprocess.run(
        [sys.executable, "-Pm", "quorate.tools.pacemaker_commands", *words],
        env=environment,
        capture_output=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, b"")
    assert "für 主库" in done.stdout.decode("utf-8")


def test_a_refused_command_names_invisible_characters(tmp_path: Path):
    (tmp_path / "cib.xml").write_text(CIB)
    call, _, err = capturing_invocation(
        "crm_resource", "--resource\u00a0a", "--locate", environ={"CIB_file": str(tmp_path / "cib.xml")}
    )
    assert pacemaker_commands.execute(call) != 0
    assert "nobody can see no-break space (U+00A0) in the arguments" in err.getvalue()
    call, _, err = capturing_invocation(
        "crm_resource", "--resource", "ü", "--locate", environ={"CIB_file": str(tmp_path / "cib.xml")}
    )
    assert pacemaker_commands.execute(call) != 0 and "nobody can see" not in err.getvalue()


def test_xml_with_invisible_characters_is_named(tmp_path: Path):
    pair = '<meta_attributes id="r"><nvpair id="r1" name="is-managed" value="true\u200b"/></meta_attributes>'
    (tmp_path / "cib.xml").write_text(
        CIB.replace("</configuration>", f"<rsc_defaults>{pair}</rsc_defaults></configuration>")
    )
    call, _, err = capturing_invocation("crm_verify", "-V", "--xml-file", "cib.xml", cwd=str(tmp_path))
    pacemaker_commands.execute(call)
    assert "r1: nobody can see zero width space (U+200B) in the value of is-managed" in err.getvalue()
    call, _, err = capturing_invocation(
        "cibadmin", "-M", "-X", "<nvpair\u00a0id='r1'/>", environ={"CIB_file": str(tmp_path / "cib.xml")}
    )
    assert pacemaker_commands.execute(call) == 78 and "nobody can see no-break space (U+00A0) in it" in err.getvalue()


def test_quorate_writes_utf8_and_names_invisible_characters():
    program = "import click; from quorate.cli.wrapper import run_and_exit; run_and_exit(click.command()(lambda: click.echo('für 主库')))"
    environment = {"PYTHONIOENCODING": "latin-1", "PATH": "/usr/bin:/bin"}
    done = subprocess.run([sys.executable, "-Pc", program], env=environment, capture_output=True, check=False)
    assert (done.returncode, done.stdout.decode(), done.stderr) == (0, "für 主库\n", b"")
    done = subprocess.run(
        [sys.executable, "-Pc", program, "now\u00a0"], env=environment, capture_output=True, check=False
    )
    assert done.returncode == 64 and "nobody can see no-break space (U+00A0) in the arguments" in done.stderr.decode()
