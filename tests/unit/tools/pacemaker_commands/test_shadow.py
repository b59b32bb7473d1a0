"""Tests of shadow CIBs: where they are stored, which wins if CIB_file is set too, and what crm_shadow prints."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.tools import backends, pacemaker_commands
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="3" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes/><resources><primitive id="a" class="ocf" provider="pacemaker" type="Dummy"/></resources><constraints/>
</configuration><status/></cib>"""
NEW = '<primitive id="b" class="ocf" provider="pacemaker" type="Dummy"/>'


class Sandbox:
    def __init__(self, place: Path) -> None:
        self.live = place / "cib.xml"
        self.live.write_text(CIB)
        self.shadows = place / "shadows"
        self.environ = {"CIB_file": str(self.live), "CIB_shadow_dir": str(self.shadows), "HOME": str(place)}

    def run(self, name: str, *args: str, **environ: str) -> tuple[int, str, str]:
        call, out, err = capturing_invocation(name, *args, environ=self.environ | environ)
        return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path)


def test_the_active_shadow_is_changed_and_not_the_file_behind_it(sandbox: Sandbox) -> None:
    assert sandbox.run("crm_shadow", "--batch", "--create", "s")[0] == 0
    assert sandbox.run("cibadmin", "-C", "-o", "resources", "-X", NEW, CIB_shadow="s")[0] == 0
    assert sandbox.live.read_text() == CIB
    assert 'id="b"' in (sandbox.shadows / "shadow.s").read_text()
    code, text, _ = sandbox.run("crm_shadow", "--diff", CIB_shadow="s")
    assert code == 1
    assert "Diff: --- 0.3.0 2\nDiff: +++ 0.4.0\n" in text
    assert f"++ /cib/configuration/resources:  {NEW}" in text
    assert sandbox.run("crm_shadow", "--commit", "s", "--force", CIB_shadow="s")[:2] == (0, "")
    assert 'id="b"' in sandbox.live.read_text()


def test_a_shadow_that_is_not_there_is_named(sandbox: Sandbox) -> None:
    code, _, error = sandbox.run("cibadmin", "-Q", CIB_shadow="nosuch")
    assert code == 105
    assert "nosuch" in error


@pytest.mark.parametrize("name", ["../evil", "/tmp/evil", "a/../../evil", "..", ".hidden", "x" * 250])
def test_a_shadow_name_cannot_escape_the_shadow_directory(sandbox: Sandbox, name: str) -> None:
    for words in (("--create", name), ("--delete", name, "--force"), ("--create-empty", name, "--force")):
        code, _, error = sandbox.run("crm_shadow", "--batch", *words)
        assert code == 64 and "cannot be the name of a shadow configuration" in error
    assert sandbox.run("crm", "cib", "import", str(sandbox.live), name)[0] != 0
    assert not sandbox.shadows.exists()


def test_without_force_nothing_is_written_over(sandbox: Sandbox) -> None:
    sandbox.run("crm_shadow", "--batch", "--create", "s")
    code, _, error = sandbox.run("crm_shadow", "--commit", "s", CIB_shadow="t")
    assert code == 64
    assert "'s'" in error and "this shell works on 't'" in error
    assert sandbox.run("crm_shadow", "--delete", "s")[0] == 64
    assert (sandbox.shadows / "shadow.s").exists()


def test_crm_shadow_answers_in_xml_on_request(sandbox: Sandbox) -> None:
    sandbox.run("crm_shadow", "--batch", "--create", "s")
    sandbox.run("cibadmin", "-C", "-o", "resources", "-X", NEW, CIB_shadow="s")

    def ask(*args: str, code: int = 0) -> etree._Element:
        got, text, _ = sandbox.run("crm_shadow", "--output-as=xml", *args, CIB_shadow="s")
        result = etree.fromstring(text)
        assert result.find("status").get("code") == str(got) == str(code)
        return result

    assert ask("--which").find("shadow").attrib == {"instance": "s"}
    assert ask("--file").find("shadow").get("file") == str(sandbox.shadows / "shadow.s")
    assert etree.fromstring(ask("--display").findtext("shadow/content")).tag == "cib"
    patch = etree.fromstring(ask("--diff", code=1).findtext("shadow/xml-patchset"))
    assert patch.find("change[@operation='create']/primitive").get("id") == "b"
    assert "--force" in ask("--commit", "s", code=64).findtext("status/errors/error")
    assert "unset CIB_shadow" in ask("--delete", "s", "--force").findtext("instruction")


def test_shadows_lie_where_pacemaker_keeps_them_and_older_ones_are_found(
    sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    ours, before = tmp_path / "pacemaker", tmp_path / "before"
    monkeypatch.setattr(backends, "_ADMIN_SHADOW_DIR", str(ours))
    monkeypatch.setattr(backends, "_LEGACY_SHADOW_DIR", str(before))
    monkeypatch.setattr(backends.os, "geteuid", lambda: 0)
    before.mkdir()
    (before / "shadow.old").write_text(CIB)
    del sandbox.environ["CIB_shadow_dir"]
    assert sandbox.run("crm_shadow", "--batch", "--create", "new")[0] == 0
    assert (ours / "shadow.new").exists()
    assert sandbox.run("crm", "cib", "list")[1].split() == ["new", "old"]
    assert sandbox.run("crm_shadow", "--file", CIB_shadow="old")[1].strip() == str(before / "shadow.old")
    assert sandbox.run("crm_shadow", "--batch", "--create", "old")[0] == 73
    # A UID without an account, so the home directory is used.
    monkeypatch.setattr(backends.os, "geteuid", lambda: 2**31)
    assert sandbox.run("crm_shadow", "--file", CIB_shadow="mine")[1].strip() == str(tmp_path / ".cib" / "shadow.mine")


def test_the_shell_works_on_a_file_given_though_a_shadow_is_active(sandbox: Sandbox, tmp_path: Path) -> None:
    sandbox.run("crm_shadow", "--batch", "--create-empty", "s")
    assert "primitive a" in sandbox.run("crm", "-c", str(sandbox.live), "configure", "show", CIB_shadow="s")[1]
