"""Tests of the completion of `quorate`, with the tab key in real shells."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from generators import completion_scripts, man_pages
from quorate.cli.main import quorate
from tests.terminal import run_in_terminal
from tests.unit.tools.fake_manager import FakeManager

HOSTILE = "x $(touch owned);`touch owned` *"
CIB = f"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="alpha"/><node id="2" uname="{HOSTILE}"/><node id="3" uname="x&#10;&#x9b;"/></nodes>
<resources><group id="web"><primitive id="vip" class="ocf" provider="heartbeat" type="Dummy"/></group></resources>
<constraints/></configuration><status/></cib>"""
# what is typed before the tab key -> the last word afterwards
CASES = {
    "statu": "status",
    "status --j": "--json",
    "node add --vo": "--votes",
    "update --pl": "--plan",
    "node ren": "rename",
    "node add n3 --dr": "--dry-run",
    "history --config show dri": "drills",
    "token create ci --scope re": "read",
    "key rel": "reload",
    "help doc": "doctor",
    "check --config cib.": "cib.xml",
    "takeover now al": "alpha",
    "stop --node=al": "--node=alpha",
    "drill --to alpha w": "web",
    "explain -N x": HOSTILE,
}
SHELLS = {
    "bash": (completion_scripts.format_bash, ["bash", "--norc", "-i"], "source ./_quorate"),
    "zsh": (completion_scripts.format_zsh, ["zsh", "-f"], "fpath=($PWD $fpath); autoload compinit; compinit -uD"),
    "fish": (completion_scripts.format_fish, ["fish", "--no-config"], "source ./_quorate"),
}
# The `quorate` of the test shows the last word that the shell passes to it, and leaves names to the real one.
STAND_IN = f"""#!/bin/sh
[ $# = 0 ] && exec {sys.executable} -m quorate.cli.main
for word; do :; done
printf '%s\\n' "$word" >>words
echo "got $(wc -l <words)."
"""


def fetch_names(run_dir: Path) -> tuple[int, str]:
    environ = {**os.environ, "QUORATE_RUN": str(run_dir), "_QUORATE_NAMES": "nodes"}
    result = subprocess.run(
        [sys.executable, "-m", "quorate.cli.main"], env=environ, capture_output=True, text=True, timeout=20
    )
    return result.returncode, result.stdout + result.stderr


@pytest.mark.parametrize("shell", SHELLS)
def test_the_tab_key_completes_and_names_stay_text(shell: str, tmp_path: Path) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    format_script, argv, setup = SHELLS[shell]
    (tmp_path / "_quorate").write_text(format_script(completion_scripts.describe_command(quorate)))
    (tmp_path / "cib.xml").write_text(CIB)
    (tmp_path / "quorate").write_text(STAND_IN)
    (tmp_path / "quorate").chmod(0o755)
    environ = {"HOME": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}", "CIB_file": "cib.xml", "TERM": "dumb"}
    with run_in_terminal(argv, environ, cwd=tmp_path) as terminal:
        terminal.type(f"{setup}\n")
        for number, line in enumerate(CASES, 1):
            terminal.type(f"quorate {line}\t\n")
            terminal.wait_for(f"got {number}.")
    assert dict(zip(CASES, (tmp_path / "words").read_text().splitlines(), strict=True)) == CASES
    assert not (tmp_path / "owned").exists()


def test_bash_completes_names_for_the_commands_of_pacemaker(tmp_path: Path) -> None:
    cases = {
        "crm resource sto": "stop",
        "crm -F resource stop web v": "vip",
        "crm resource move web al": "alpha",
        "crm resource param web v": "v",
        "crm node standby x": HOSTILE,
        "crm_resource -r w": "web",
        "crm_resource --move --resource=v": "--resource=vip",
        "crm_attribute --node al": "alpha",
    }
    names = ("crm", "crm_resource", "crm_attribute")
    scripts = [man_pages.format_bash_completion(page) for page in man_pages.all_command_docs() if page.name in names]
    (tmp_path / "_scripts").write_text("".join(scripts))
    (tmp_path / "cib.xml").write_text(CIB)
    for name in ("quorate", *names):
        (tmp_path / name).write_text(STAND_IN)
        (tmp_path / name).chmod(0o755)
    environ = {"HOME": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}", "CIB_file": "cib.xml", "TERM": "dumb"}
    with run_in_terminal(SHELLS["bash"][1], environ, cwd=tmp_path) as terminal:
        terminal.type("source ./_scripts\n")
        for number, line in enumerate(cases, 1):
            terminal.type(f"{line}\t\n")
            terminal.wait_for(f"got {number}.")
    assert dict(zip(cases, (tmp_path / "words").read_text().splitlines(), strict=True)) == cases
    assert not (tmp_path / "owned").exists()


def test_names_come_from_the_cluster_and_nothing_is_printed_without_one(tmp_path: Path) -> None:
    assert fetch_names(tmp_path) == (0, "")
    with FakeManager(str(tmp_path)):
        assert fetch_names(tmp_path) == (0, "node1\nnode2\n")


def test_a_manager_that_hangs_does_not_block_the_shell(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "manager.sock"))
        listener.listen()
        assert fetch_names(tmp_path) == (0, "")
