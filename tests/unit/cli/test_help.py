"""Tests of `quorate --help`, `quorate help`, and the suggestions after a typo."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from quorate.cli.main import SUBCOMMANDS, main
from quorate.cli.suggestions import HINTS
from tests.unit.tools.printed import parse_command


def run(capsys: pytest.CaptureFixture[str], line: str) -> tuple[object, str]:
    with pytest.raises(SystemExit) as exit_info:
        main(line.split())
    return exit_info.value.code, "".join(capsys.readouterr())


@pytest.mark.parametrize("line", ["--help", "-h", ""])
def test_the_help_fits_a_screen(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    text = run(capsys, line)[1]
    lines = text.splitlines()
    assert len(lines) < 24 and max(map(len, lines)) <= 80  # The prompt needs a line too.
    assert "crm resource move SERVICE NODE" in text and "`quorate help` lists all commands" in text


def test_the_full_list_begins_with_first_steps_and_ends_with_internal_commands(
    capsys: pytest.CaptureFixture[str],
) -> None:
    sections = run(capsys, "help")[1].split("\n\n")[1:-1]
    names = [re.findall(r"^  (\S+)", section, re.MULTILINE) for section in sections]
    assert {"demo", "init", "status"} <= set(names[0]) and names[-1] == ["run", "remote", "updater", "fronts"]
    assert [name for section in names for name in section] == list(SUBCOMMANDS)


def test_the_status_does_not_load_the_fencing_machine() -> None:
    script = "import sys, quorate.cli.status, quorate.diagnosis.doctor; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert "quorate.core.fencing" in modules and "quorate.core.fencing.machine" not in modules


def test_the_help_imports_no_command() -> None:
    script = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules)); import quorate.cli.main as m; m.main(['-h'])"
    )
    modules = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert {name for name in modules if name.startswith(("quorate.cli.", "quorate.tools"))} == {
        "quorate.cli.main",
        "quorate.cli.wrapper",
    }


@pytest.mark.parametrize("command", ["status", "node", "node add", "history show", "help", "simulate"])
def test_help_prints_the_same_as_the_option(capsys: pytest.CaptureFixture[str], command: str) -> None:
    code, text = run(capsys, f"help {command}")
    assert code == 0 and text.lower().startswith("usage:") and text == run(capsys, f"{command} --help")[1]


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("stauts", "Did you mean 'status'?"),
        ("STATUS", "Did you mean 'status'?"),
        ("doc", "Did you mean 'doctor'?"),
        ("node ad", "Did you mean 'add'?"),
        ("history -n 3 drils", "Did you mean 'drills'?"),
        ("help node remvoe", "Did you mean 'remove'?"),
        ("token xyz", "The commands are: create, list, revoke."),
        ("node help", "`quorate help node`"),
        ("status --jsno", "Did you mean '--json'?"),
        ("status -json", "Did you mean '--json'?"),
        ("--verison", "Did you mean '--version'?"),
        ("--json status", "Put it after the command"),
        ("node add n3 --dryrun", "Did you mean '--dry-run'?"),
        ("start", "systemctl start quorate"),
        ("node standby n1", "crm node standby NODE"),
        ("failover web", "crm resource move SERVICE NODE"),
        ("takeover n2", "(now|no NODE), for example: quorate takeover now n2"),
        ("takeover now n1 n2", "(now|no NODE)"),
    ],
)
def test_a_mistake_gets_advice(capsys: pytest.CaptureFixture[str], line: str, advice: str) -> None:
    code, text = run(capsys, line)
    assert code == 64 and advice in text.splitlines()[-1] and text.count("Did you mean") <= 1


def test_each_hint_is_reachable_and_its_commands_parse(capsys: pytest.CaptureFixture[str]) -> None:
    for words, hint in HINTS.items():
        assert hint in run(capsys, words)[1]
        for command in re.findall(r"`((?:quorate|crm)[^`]*)`", hint):
            parse_command(command.removesuffix(" --version"))
