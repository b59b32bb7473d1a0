"""Tests of colour and progress, in a real pseudo-terminal."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.cli.activities import ACTIVITIES, activity_of
from quorate.cli.colours import add_colour
from quorate.cli.main import SUBCOMMANDS
from tests import REPO_ROOT
from tests.terminal import run_in_terminal
from tests.unit.tools.fake_manager import CIB

QUORATE = [sys.executable, "-m", "quorate.cli.main"]
SLOW_COMMAND = """
import os, sys, time, click
from quorate.cli.wrapper import run_and_exit
from quorate.tools.command_line import progress
progress.DELAY_SECONDS = progress._QUIET_SECONDS = progress._REFRESH_SECONDS = 0.02

def wait_for(step):
    progress.set_step(step)
    while not os.path.exists(step.split()[0]):
        time.sleep(0.01)

@click.command()
def command():
{body}

run_and_exit(command, [], activity="Working")
"""


def slow_command(*lines: str) -> list[str]:
    return [sys.executable, "-c", SLOW_COMMAND.format(body="\n".join(f"    {line}" for line in lines))]


def test_a_command_that_waits_says_so_and_ctrl_c_erases_the_line(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "manager.sock"))
        listener.listen()
        with run_in_terminal([*QUORATE, "links"], {"QUORATE_RUN": str(tmp_path)}) as terminal:
            terminal.wait_for("Waiting for the cluster to answer (")
            assert "(0 s)" not in terminal.output and "(1 s)" not in terminal.output
            terminal.type("\x03")
            assert terminal.wait_for_exit() == 130
    assert terminal.screen() == ["", "interrupted", ""]


def test_progress_garbles_neither_output_nor_prompts(tmp_path: Path) -> None:
    argv = slow_command(
        "wait_for('first \\x1b[2J' + 'long' * 30); click.echo('one')",
        "wait_for('second'); click.confirm('Go on')",
        "wait_for('third'); click.prompt('Code', hide_input=True)",
        "wait_for('fourth'); click.echo(b'half', nl=False); time.sleep(0.2); click.echo(' a line')",
        "wait_for('fifth')",
    )
    prompts = {"second": ("Go on [y/N]:", "y\n"), "third": ("Code:", "secret\n")}
    with run_in_terminal(argv, columns=40, cwd=tmp_path) as terminal:
        for step in ("first", "second", "third", "fourth", "fifth"):
            terminal.wait_for(f"\r{step} ")
            (tmp_path / step).touch()
            if step in prompts:
                terminal.wait_for(prompts[step][0])
                terminal.read(0.2)  # The line would be drawn in this time.
                terminal.type(prompts[step][1])
        assert terminal.wait_for_exit() == 0
    assert terminal.screen() == ["one", "Go on [y/N]: y", "Code:", "half a line", ""]
    assert "\x1b[2J" not in terminal.output and max(map(len, terminal.output.split("\r"))) < 40


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_progress_never_goes_into_a_pipe(stream: str, tmp_path: Path) -> None:
    argv = slow_command(
        "time.sleep(0.5)", "while not os.path.exists('seen'): time.sleep(0.01)", f"print('result', file=sys.{stream})"
    )
    with run_in_terminal(argv, cwd=tmp_path, **{stream: subprocess.PIPE}) as terminal:
        if stream == "stdout":
            terminal.wait_for("Working")
        (tmp_path / "seen").touch()
        assert terminal.wait_for_exit() == 0
        assert getattr(terminal.process, stream).read() == b"result\n"
    assert ("Working" in terminal.output) == (stream == "stdout") and terminal.screen() == [""]


def test_a_forked_child_can_write_while_the_parent_holds_the_line() -> None:
    argv = slow_command(
        "with progress.pause_progress():",
        "    if not os.fork(): print('child', flush=True); os._exit(0)",
        "    os.wait()",
    )
    with run_in_terminal(argv) as terminal:
        assert terminal.wait_for_exit() == 0
    assert "child" in terminal.screen()


def test_commands_that_keep_running_or_give_the_terminal_away_have_no_progress() -> None:
    assert {key.split()[0] for key in ACTIVITIES} <= SUBCOMMANDS.keys()
    for line in ("run", "lab enter n1", "detect --config x --watch", "--help"):
        assert activity_of(line.split()) is None
    assert activity_of(["explain", "--incident=12:00"]) == "Replaying the recording"


@pytest.mark.parametrize(
    ("environ", "has_colour"), [({}, True), ({"NO_COLOR": "1"}, False), ({"TERM": "dumb"}, False)], ids=str
)
def test_errors_are_coloured_only_where_that_is_wanted(environ: dict[str, str], has_colour: bool) -> None:
    with run_in_terminal([*QUORATE, "nonsense"], environ) as terminal:
        assert terminal.wait_for_exit() == 64
    assert ("\x1b[1;31mError:\x1b[0m" in terminal.output) == ("\x1b" in terminal.output) == has_colour


def test_a_report_has_the_same_words_in_colour_and_none_in_json(tmp_path: Path) -> None:
    resources = '<resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></resources>'
    (tmp_path / "cib.xml").write_text(CIB.decode().replace("<resources/>", resources))
    argv = [*QUORATE, "explain", "web", "-x", str(tmp_path / "cib.xml")]
    with run_in_terminal(argv) as terminal:
        terminal.wait_for_exit()
    piped = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    assert "web: \x1b[" in terminal.output or ": is \x1b[" in terminal.output
    assert "\x1b" not in piped and terminal.screen() == piped.split("\n")
    with run_in_terminal([*argv, "--json"], stderr=subprocess.DEVNULL) as terminal:
        terminal.wait_for_exit()
    assert json.loads(terminal.output)


@pytest.mark.parametrize(
    ("command", "start", "coloured"),
    [
        ("prove", "UNSAFE      none", "\x1b[32mnone"),
        ("drill", "CANNOT START  ", "\x1b[1;31mCANNOT START"),
        ("drill", "MAY FAIL  ", "\x1b[33mMAY FAIL"),
    ],
)
def test_the_verdicts_in_the_manual_are_coloured(command: str, start: str, coloured: str) -> None:
    (page,) = (REPO_ROOT / "docs").glob(f"*/{command}.md")
    lines = page.read_text().splitlines()
    assert coloured in add_colour(next(line for line in lines if line.startswith(start)), command)


def test_the_loss_of_all_nodes_is_coloured() -> None:
    line = "ALL DOWN    every heartbeat link fails              db1 and db2 fence each other"
    assert "\x1b[1;31mALL DOWN" in add_colour(line, "prove")
