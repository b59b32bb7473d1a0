"""Tests of `failover-time` in the shell and the commands: its values, and when a new cluster's `auto` is kept."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.options import literal_option_values
from quorate.tools import pacemaker_commands
from quorate.tools.history.restore import with_past_configuration
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell import completions
from quorate.tools.shell.session import Session

from .shells import CIB, Done, Shell

END = "</cluster_property_set>"
NEW = CIB.replace(END, f'<nvpair id="cib-bootstrap-options-failover-time" name="failover-time" value="auto"/>{END}')
SAVED_XML = CIB.replace(END, f'<nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="2.1.5"/>{END}')
WRITTEN = "property stonith-enabled=false\nprimitive a ocf:heartbeat:Dummy\n"
SAVED = WRITTEN.replace("property", "property cib-bootstrap-options: dc-version=2.1.5")


def values(done: Done) -> list[str]:
    assert done.code == 0, done.err
    return literal_option_values(Cib.parse(done.text.encode()), "failover-time")


def load(shell: Shell, method: str, text: str) -> Done:
    (shell.directory / "file").write_text(text)
    return shell.run(
        "-F", "configure", "load", *(["xml"] if text.startswith("<") else []), method, str(shell.directory / "file")
    )


def run(*words: str, **environ: str) -> tuple[int, str]:
    call, out, err = capturing_invocation(*words, environ=environ)
    return pacemaker_commands.execute(call), out.getvalue() + err.getvalue()


@pytest.mark.parametrize("method", ["update", "replace", "push"])
@pytest.mark.parametrize(
    "text", [WRITTEN, CIB, "primitive a ocf:heartbeat:Dummy\n"], ids=["crm", "xml", "no-properties"]
)
def test_a_written_file_leaves_auto_alone(tmp_path: Path, method: str, text: str) -> None:
    assert values(load(Shell(tmp_path, NEW), method, text)) == ["auto"]
    assert values(load(Shell(tmp_path), method, text)) == []


@pytest.mark.parametrize(("method", "expected"), [("update", ["auto"]), ("replace", []), ("push", [])])
@pytest.mark.parametrize("text", [SAVED, SAVED_XML], ids=["crm", "xml"])
def test_an_older_backup_keeps_its_time_for_a_clean_stop(
    tmp_path: Path, method: str, expected: list[str], text: str
) -> None:
    done = load(Shell(tmp_path, NEW), method, text)
    assert values(done) == expected and "saved from a cluster without failover-time" in done.err


@pytest.mark.parametrize("method", ["update", "replace", "push"])
def test_the_value_in_a_file_counts(tmp_path: Path, method: str) -> None:
    assert values(load(Shell(tmp_path, NEW), method, SAVED + "property failover-time=20s\n")) == ["20s"]


def test_erase_keeps_auto_only(tmp_path: Path) -> None:
    assert values(Shell(tmp_path, NEW).run("-F", "configure", "erase")) == ["auto"]
    assert values(Shell(tmp_path, NEW.replace('"auto"', '"20s"')).run("-F", "configure", "erase")) == []


def test_cibadmin_and_the_history_restore_a_backup_without_auto(tmp_path: Path) -> None:
    shell = Shell(tmp_path, NEW)
    (tmp_path / "backup.xml").write_text(SAVED_XML)
    code, text = run(
        "cibadmin", "--replace", "--scope", "configuration", "--xml-file", str(tmp_path / "backup.xml"), **shell.environ
    )
    assert code == 0 and "failover-time" not in shell.path.read_text(), text
    assert (
        literal_option_values(
            with_past_configuration(Cib.parse(NEW.encode()), Cib.parse(SAVED_XML.encode())), "failover-time"
        )
        == []
    )


@pytest.mark.parametrize("value", ["15s", "1min", "20", "auto", "clean-stop", "compatible"])
def test_times_and_keywords_are_accepted(shell: Shell, value: str) -> None:
    done = shell.run("configure", "property", f"failover-time={value}")
    assert values(done) == [value] and "failover-time" not in done.out + done.err
    assert "failover-time" not in run("crm_verify", "-V", "-x", str(shell.path))[1]


@pytest.mark.parametrize("value", ["soon", "fast", "clean_stop"])
def test_other_values_are_refused_with_the_choices(shell: Shell, value: str) -> None:
    done = shell.run("configure", "property", f"failover-time={value}")
    assert done.code != 0 and "failover-time" not in done.text and "clean-stop" in done.out + done.err
    shell.path.write_text(NEW.replace('"auto"', f'"{value}"'))
    code, text = run("crm_verify", "-V", "-x", str(shell.path))
    assert code != 0 and "clean-stop" in text


@pytest.mark.parametrize(
    "words", [("pacemaker-schedulerd", "metadata"), ("crm_attribute", "--list-options=cluster", "--output-as=xml")]
)
def test_the_metadata_lets_other_shells_accept_both_forms(words: tuple[str, ...]) -> None:
    content = etree.fromstring(run(*words)[1].encode()).find(".//parameter[@name='failover-time']/content")
    assert content is not None and (content.get("type"), len(content)) == ("string", 0)


def test_the_keywords_are_completed(shell: Shell) -> None:
    call, _, _ = capturing_invocation("crm", environ=shell.environ)
    offered = completions.complete_object_line("property", Session(call), ["failover-time="])
    assert {"failover-time=auto", "failover-time=clean-stop", "failover-time=compatible"} <= set(offered)
