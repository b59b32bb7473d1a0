"""Root neither runs another user's program for an update or a drill, nor writes where that user's links lead."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from quorate.analysis.drill.trial import ProbingClient
from quorate.base.package_managers.detection import detect_package_manager
from quorate.base.package_managers.runner import TaskFailed, UpdateProgramRunner
from quorate.tools.commands import agent_actions
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import write_private_file
from quorate.tools.shell.agents import AgentRegistry

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")

USER = 4321


@pytest.fixture
def script(tmp_path: Path) -> Path:
    path = tmp_path / "script"
    path.write_text(f"#!/bin/sh\ntouch {tmp_path}/ran\n")
    path.chmod(0o755)
    os.chown(path, USER, USER)
    return path


@pytest.mark.parametrize("before", [(), ("/bin/sh",), ("timeout", "5")])
def test_an_update_does_not_run_the_script_of_a_user(script: Path, tmp_path: Path, before: tuple[str, ...]) -> None:
    programs, words = UpdateProgramRunner(tmp_path / "log", 60), (*before, str(script))
    for step in (detect_package_manager(programs, words).list_updates, lambda: programs.run(words)):
        with pytest.raises(TaskFailed, match=f"belongs to the user {USER}"):
            step()
    assert not (tmp_path / "ran").exists()
    os.chown(script, 0, 0)
    assert programs.run(words).code == 0 and (tmp_path / "ran").exists()


def test_an_interpreter_that_env_finds_is_examined(
    script: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    program = tmp_path / "program"
    program.write_text("#!/usr/bin/env script\n")
    program.chmod(0o755)
    with pytest.raises(TaskFailed, match=f"belongs to the user {USER}"):
        UpdateProgramRunner(tmp_path / "log", 60).run((str(program),))


def test_a_drill_does_not_measure_with_the_script_of_a_user(script: Path, tmp_path: Path) -> None:
    assert not ProbingClient((), (), str(script))._probe()
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(("target", "name"), [("system/file", "link"), ("system/new", "link"), ("system", "link/file")])
def test_a_link_of_a_user_leads_only_to_that_users_files(tmp_path: Path, target: str, name: str) -> None:
    (tmp_path / "system").mkdir()
    (tmp_path / "system/file").write_text("before")
    (tmp_path / "link").symlink_to(tmp_path / target)
    os.lchown(tmp_path / "link", USER, USER)
    with pytest.raises(PermissionError, match="link of another user"):
        write_private_file(str(tmp_path / name), "after")
    assert [path.read_text() for path in (tmp_path / "system").iterdir()] == ["before"]
    for path in ("system", "system/file"):
        os.chown(tmp_path / path, USER, USER)
    write_private_file(str(tmp_path / name), "after")
    assert (tmp_path / name).read_text() == "after"


def test_links_of_root_and_of_the_kernel_are_followed(tmp_path: Path) -> None:
    reader, writer = os.pipe()
    (tmp_path / "link").symlink_to(f"/dev/fd/{writer}")
    with open(reader, "rb") as pipe:
        with open(writer, "wb"):
            write_private_file(str(tmp_path / "link"), "text")
        assert pipe.read() == b"text"


@pytest.fixture
def ocf_environ(script: Path, tmp_path: Path) -> dict[str, str]:
    """Return an environment in which the user's script is the agent ocf:vendor:App."""
    (tmp_path / "resource.d/vendor").mkdir(parents=True)
    script.rename(tmp_path / "resource.d/vendor/App")
    return {"OCF_ROOT": str(tmp_path)}


def test_the_shell_says_why_it_did_not_ask_the_agent_of_a_user(ocf_environ: dict[str, str]) -> None:
    book = AgentRegistry(ocf_environ)
    assert book.metadata("ocf:vendor:App") is None
    assert f"App belongs to the user {USER}" in book.explain_missing_metadata("ocf:vendor:App")


def test_a_validation_does_not_run_the_agent_of_a_user(ocf_environ: dict[str, str], tmp_path: Path) -> None:
    call = agent_actions.AgentCall(
        action="validate", standard="ocf", provider="vendor", agent="App", resource=None, parameters={}
    )
    with pytest.raises(CommandFailed, match=f"belongs to the user {USER}"):
        agent_actions.run_agent(call, ocf_environ, timeout_s=60)
    assert not (tmp_path / "ran").exists()
    os.chown(tmp_path / "resource.d/vendor/App", 0, 0)
    assert agent_actions.run_agent(call, ocf_environ, timeout_s=60).code == 0 and (tmp_path / "ran").exists()
