"""A person at a terminal is asked, and a script that has a terminal neither fails nor waits for long."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from tests.terminal import run_in_terminal

PROGRAM = """
import os, select, sys
from quorate.tools.commands import questions
from quorate.tools.invocation import invocation_from_process
questions.ANSWER_SECONDS = float(os.environ["ANSWER_SECONDS"])
if os.environ["IS_PASTED"]:
    select.select([1], [], [])
if questions.is_typed(invocation_from_process("crm", [])):
    goes_on = questions.ask_to_go_on("web would stop", goes_on_in_silence=questions.may_be_script())
    sys.exit(10 if goes_on else 11)
sys.exit(12)
"""
GOES_ON, DECLINED, NOT_ASKED = 10, 11, 12
COMMAND = shlex.join([sys.executable, "-c", PROGRAM])
TYPED = ["bash", "-mc", f"{COMMAND} <<END\nyes\nEND\nexit $?"]
BY_SSH = shlex.split(COMMAND)  # It leads the terminal's session.


def run(argv: list[str], *, pasted: str = "", answer: str = "") -> int:
    environ = {"ANSWER_SECONDS": "60" if answer else "0.1", "IS_PASTED": "1" if pasted else ""}
    with run_in_terminal(argv, environ) as terminal:
        terminal.type(pasted)
        if answer:
            terminal.wait_for("(y/N)")
            assert terminal.screen()[-2] == "web would stop"
            terminal.type(answer)
        return terminal.wait_for_exit()


@pytest.mark.parametrize(
    ("answer", "code"), [("y\n", GOES_ON), ("\n", DECLINED), ("reboot\n", DECLINED), ("", DECLINED)]
)
def test_a_here_document_is_asked_about_and_the_default_is_no(answer: str, code: int) -> None:
    assert run(TYPED, answer=answer) == code


def test_a_pasted_line_is_no_consent() -> None:
    assert run(TYPED, pasted="y\n") == DECLINED


@pytest.mark.parametrize(
    "argv", [["bash", "-c", f"{COMMAND}; exit $?"], ["bash", "-mc", f"{COMMAND} >/dev/null; exit $?"]]
)
def test_a_script_or_a_redirected_command_is_not_asked(argv: list[str]) -> None:
    assert run(argv) == NOT_ASKED


def test_a_command_of_ssh_goes_on_unless_somebody_answers() -> None:
    assert run(BY_SSH) == run(BY_SSH, pasted="\x04") == GOES_ON
    assert run(BY_SSH, answer="\n") == DECLINED


def test_a_command_of_sudo_goes_on_unless_somebody_answers(tmp_path: Path) -> None:
    (tmp_path / "sudo").symlink_to("/bin/bash")  # With job control, it treats its child as `use_pty` does.
    argv = [str(tmp_path / "sudo"), *TYPED[1:]]
    assert (run(argv), run(argv, answer="\n")) == (GOES_ON, DECLINED)
