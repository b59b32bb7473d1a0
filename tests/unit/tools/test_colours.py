"""Tests of colours and keys on a pseudo-terminal, and that other output has no colours."""

from __future__ import annotations

import os
import re
import select
import subprocess
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from quorate.cli import status as status_command
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.command_line.terminal import BOLD, BOLD_RED, GREEN, RED, YELLOW, colourize
from quorate.tools.doctor.text import COLOURS as DOCTOR
from quorate.tools.invocation import capturing_invocation
from quorate.tools.monitor import options, overview
from quorate.tools.monitor.options import DisplayOptions
from quorate.tools.monitor.screen import truncate_to_screen
from quorate.tools.pacemaker_commands import crm_mon
from quorate.tools.pacemaker_commands.crm_mon import _COLOUR_RULES
from tests.waiting import PATIENCE_SECONDS, until

from .fake_manager import FakeManager

STYLE = re.compile(r"\033\[([\d;]*)m(.*?)\033\[0m")


def styled(line: str, rules: object = _COLOUR_RULES) -> tuple[str, str] | None:
    """Return the first coloured text and its style, or None."""
    painted = colourize(line, rules)  # type: ignore[arg-type]
    assert re.sub(r"\033\[[\d;]*m", "", painted) == line
    match = STYLE.search(painted)
    return (match[2], match[1]) if match else None


@pytest.mark.parametrize(
    ("line", "painted", "style"),
    [
        ("!! FENCING IS DISABLED", "!! FENCING IS DISABLED", BOLD_RED),
        ("Node List:", "Node List:", BOLD),
        ("Failed Resource Actions:", "Failed Resource Actions:", BOLD_RED),
        ("  * Current DC: n1 (version 3) - partition WITHOUT quorum", "WITHOUT quorum", BOLD_RED),
        ("  * Online: [ n1 n2 ]", "Online: [ n1 n2 ]", GREEN),
        ("  * OFFLINE: [ n3 ]", "OFFLINE: [ n3 ]", RED),
        ("  * Node n2 (2): UNCLEAN (offline)", "UNCLEAN (offline)", RED),
        ("  * Node n2: standby", "standby", YELLOW),
        ("  * Node n2: online:", "online", GREEN),
        ("    * vip\t(ocf:heartbeat:IPaddr2):\t Started n1", "Started n1", GREEN),
        ("    * vip\t(ocf:heartbeat:IPaddr2):\t Started n1 (unmanaged)", "Started n1 (unmanaged)", YELLOW),
        ("  * FAILED\t(ocf:heartbeat:IPaddr2):\t Started n1", "Started n1", GREEN),
        ("  * vip\t(ocf:heartbeat:IPaddr2):\t FAILED n1", "FAILED n1", RED),
        ("  * vip\t(ocf:heartbeat:IPaddr2):\t Stopped", "Stopped", RED),
        ("  * vip\t(ocf:heartbeat:IPaddr2):\t Stopped (disabled)", "Stopped (disabled)", YELLOW),
        ("  * vip\t(ocf:heartbeat:IPaddr2):\t Starting n1", "Starting n1", YELLOW),
        ("    * Promoted: [ n1 ]", "Promoted: [ n1 ]", GREEN),
        ("    * Stopped (disabled): [ n1 n2 ]", "Stopped (disabled): [ n1 n2 ]", YELLOW),
        ("    * Stopped: [ n2 ]", "Stopped: [ n2 ]", RED),
    ],
)
def test_a_colour_repeats_what_the_line_says(line: str, painted: str, style: str) -> None:
    assert styled(line) == (painted, style)


@pytest.mark.parametrize(
    "line", ["", "  * 2 nodes configured", "  * Resource Group: web:", "  * Last updated: Fri Jan 15 07:50:00 2027"]
)
def test_other_lines_stay_plain(line: str) -> None:
    assert styled(line) is None


def test_status_links_and_doctor_have_colours_of_their_own() -> None:
    reply = protocol.StatusReply(
        serial=1,
        cluster="c",
        node="n1",
        quorate=False,
        votes=1,
        expected_votes=3,
        links=(protocol.LinkState(peer="n2", link="lan", kind="udp", address="192.0.2.2", up=False),),
    )
    painted = dict(
        filter(None, (styled(line, status_command.COLOURS) for line in overview.format_status(reply).splitlines()))
    )
    assert painted == {"NO, 1 of 3 votes": BOLD_RED, "none": BOLD_RED, "0 of 1 up": RED}
    assert styled(overview.format_links(reply.links).splitlines()[1], status_command.COLOURS) == ("DOWN", BOLD_RED)
    assert styled("UNSAFE  no-fencing  [quorate.toml]", DOCTOR) == ("UNSAFE", BOLD_RED)
    assert styled("    crm configure primitive f stonith:fence_x", DOCTOR) == (
        "crm configure primitive f stonith:fence_x",
        BOLD,
    )


@pytest.mark.parametrize(
    ("environ", "at_terminal", "coloured"),
    [
        ({"TERM": "xterm"}, True, True),
        ({"TERM": "xterm"}, False, False),
        ({"TERM": "xterm", "NO_COLOR": "1"}, True, False),
        ({"TERM": "xterm", "NO_COLOR": ""}, True, True),
        ({"TERM": "dumb"}, True, False),
        ({}, True, False),
    ],
)
@pytest.mark.parametrize("command", [("crm_mon", "-1"), ("crm", "status")])
def test_only_a_terminal_gets_colours(
    command: tuple[str, ...], environ: dict[str, str], at_terminal: bool, coloured: bool, tmp_path: Path
) -> None:
    with FakeManager(str(tmp_path)):
        call, out, _ = capturing_invocation(*command, environ={"QUORATE_RUN": str(tmp_path), **environ})
        call.out_is_tty = at_terminal
        assert pacemaker_commands.execute(call) == 0
    assert ("\033" in out.getvalue()) is coloured


@pytest.mark.parametrize(
    "words",
    [
        ("-1", "--output-as=xml"),
        ("--output-as=json",),
        ("-s",),
        ("--output-as=html", "-1"),
        ("-1", "--output-to=f"),
    ],
)
def test_machine_readable_output_has_no_colours(words: tuple[str, ...], tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)):
        call, out, _ = capturing_invocation(
            "crm_mon", *words, environ={"QUORATE_RUN": str(tmp_path), "TERM": "xterm"}, cwd=str(tmp_path)
        )
        call.out_is_tty = True
        assert pacemaker_commands.execute(call) == 0
    file = tmp_path / "f"
    assert "\033" not in out.getvalue() + (file.read_text() if file.exists() else "")


def test_crm_has_a_plain_display_option(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)):
        call, out, _ = capturing_invocation(
            "crm", "-D", "plain", "status", environ={"QUORATE_RUN": str(tmp_path), "TERM": "xterm"}
        )
        call.out_is_tty = True
        assert pacemaker_commands.execute(call) == 0 and "Node List" in out.getvalue() and "\033" not in out.getvalue()


def test_each_key_switches_its_part_and_back() -> None:
    for key in options.TOGGLE_KEYS:
        shown = DisplayOptions()
        first = key.is_on(shown), set(shown.sections), shown.fence_level
        assert options.on_key(shown, key.letter)
        assert (key.is_on(shown), set(shown.sections), shown.fence_level) != first
        for _ in range(1 if key.letter != "m" else 3):
            options.on_key(shown, key.letter)
        if key.letter not in "tm":  # these keys add sections that stay
            assert (key.is_on(shown), shown.sections) == first[:2]
    assert not options.on_key(DisplayOptions(), "x")


def test_times_come_with_the_operations_and_go_with_them() -> None:
    shown = DisplayOptions()
    options.on_key(shown, "t")
    assert shown.show_timing and shown.has_section("operations")
    options.on_key(shown, "o")
    assert not shown.show_timing and not shown.has_section("operations")


def test_lines_that_do_not_fit_are_counted() -> None:
    assert truncate_to_screen(["a", "b", "c"], 80, 3) == ["a", "b", "c"]
    assert truncate_to_screen(["a", "b" * 100, "c", "d"], 80, 4) == [
        "a",
        "b" * 100,
        "... 2 more lines: `crm_mon -1` shows all",
    ]
    assert truncate_to_screen([f"\033[31m{'a' * 80}\033[0m"], 80, 1) == [f"\033[31m{'a' * 80}\033[0m"]


class Terminal:
    """The user's side of a pseudo-terminal."""

    def __init__(self, master: int) -> None:
        self._master = master
        self.seen = ""

    @property
    def echoes(self) -> bool:
        return bool(termios.tcgetattr(self._master)[3] & termios.ECHO)

    def close(self) -> None:
        if self._master >= 0:
            os.close(self._master)
        self._master = -1

    def press(self, letter: str) -> None:
        os.write(self._master, letter.encode())

    def wait_for(self, text: str) -> str:
        """Wait for `text`, and return all output since the previous call."""
        while text not in self.seen:
            ready, _, _ = select.select([self._master], [], [], PATIENCE_SECONDS)
            assert ready, self.seen
            self.seen += os.read(self._master, 65536).decode()
        before, self.seen = self.seen, ""
        return before


@contextmanager
def crm_mon_at_terminal(directory: Path, *words: str) -> Iterator[tuple[Terminal, subprocess.Popen[bytes]]]:
    master, slave = os.openpty()
    process = subprocess.Popen(
        ["setsid", "--ctty", sys.executable, "-m", "quorate.tools.pacemaker_commands", "crm_mon", *words],
        stdin=slave,
        stdout=slave,
        stderr=slave,
        env={**os.environ, "QUORATE_RUN": str(directory), "TERM": "xterm", "COLUMNS": "120", "LINES": "60"},
    )
    os.close(slave)
    terminal = Terminal(master)
    try:
        yield terminal, process
    finally:
        process.kill()
        process.wait(PATIENCE_SECONDS)
        terminal.close()


def test_the_live_display_obeys_its_keys(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)), crm_mon_at_terminal(tmp_path, "-i", "600") as (terminal, process):
        first = terminal.wait_for("Started node1")
        assert f"\033[{GREEN}m" in first and "Node node1" not in first
        terminal.press("n")
        terminal.wait_for("* Node node1")
        terminal.press("?")
        terminal.wait_for("* n: \tList under each node what it runs")
        terminal.press("n")
        terminal.wait_for("  n: \tList under each node what it runs")
        terminal.press("x")
        assert "Keys (*" not in terminal.wait_for("Started node1").partition("q quits")[2]
        terminal.press("q")
        assert process.wait(PATIENCE_SECONDS) == 0


def test_ctrl_c_leaves_the_terminal_as_it_was(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)), crm_mon_at_terminal(tmp_path, "-i", "600") as (terminal, process):
        terminal.wait_for("Started node1")
        until(lambda: not terminal.echoes)
        terminal.press("\x03")
        assert process.wait(PATIENCE_SECONDS) != 0
        assert terminal.echoes


def test_without_its_terminal_the_live_display_ends(tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)), crm_mon_at_terminal(tmp_path, "-i", "600") as (terminal, process):
        terminal.wait_for("Started node1")
        terminal.close()
        until(lambda: process.poll() is not None)
        assert process.returncode is not None


def test_every_key_has_a_text() -> None:
    page = options.format_help_page(DisplayOptions(), crm_mon._HELP_BY_KEY)
    assert len(re.findall(r"^[ *\d] \w: \t\w", page, re.MULTILINE)) == len(options.TOGGLE_KEYS)
