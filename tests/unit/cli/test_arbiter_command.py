"""Tests of the health command arbiter: exit codes, timeouts, output and invalid options."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

from quorate.host.arbiters import Driver as DriverInterface
from quorate.host.arbiters import open_driver
from quorate.host.services.processes import read_process
from quorate.model.arbiters import ArbiterAnswer, Verdict
from tests.unit.host.arbiters.surroundings import arbiter, look, surroundings
from tests.waiting import growing, until


def driver(directory: Path, timeout_ms: int = 60_000, **options: str) -> DriverInterface:
    return open_driver(arbiter("command", timeout_ms, **options), surroundings(directory))


def script(directory: Path, text: str) -> str:
    path = directory / "check"
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


def asked(directory: Path, text: str, timeout_ms: int = 60_000, **options: str) -> ArbiterAnswer:
    async def scenario() -> ArbiterAnswer:
        one = driver(directory, timeout_ms, command=script(directory, text) + " 'two words'", **options)
        answer = await one.ask(look(7, "my-command"))
        await one.close()
        return answer

    return asyncio.run(scenario())


def test_exit_codes_are_the_verdict_and_the_first_line_the_reason(tmp_path: Path) -> None:
    clear = asked(tmp_path, 'echo "all well"; echo more')
    assert (clear.verdict, clear.key, clear.arbiter) == (Verdict.CLEAR, 7, "my-command")
    assert clear.detail.endswith("exit 0: all well")
    assert asked(tmp_path, "exit 3").verdict is Verdict.OBJECTS
    assert asked(tmp_path, "exit 3", clear="0, 3").verdict is Verdict.CLEAR
    killed = asked(tmp_path, "kill -9 $$")
    assert killed.verdict is Verdict.SILENT and "signal 9" in killed.detail


def test_arguments_reach_it_without_a_shell_and_the_environment_is_its_own(tmp_path: Path) -> None:
    os.environ["SECRET_OF_THE_MANAGER"] = "x"
    try:
        detail = asked(tmp_path, 'echo "$1 $QUORATE_NODE $QUORATE_MEMBERS [$SECRET_OF_THE_MANAGER]"').detail
    finally:
        del os.environ["SECRET_OF_THE_MANAGER"]
    assert detail.endswith(": two words n1 n1 []")


def test_output_is_bounded_and_without_control_characters(tmp_path: Path) -> None:
    detail = asked(tmp_path, r"printf '\033[31m'; head -c 3000000 /dev/zero | tr '\0' x; exit 1")
    assert detail.verdict is Verdict.OBJECTS
    assert len(detail.detail) < 400 and "\033" not in detail.detail


def test_a_hung_command_is_killed_with_its_children_and_counts_as_silent(tmp_path: Path) -> None:
    mark = tmp_path / "child"
    for timeout_ms in growing(400):
        answer = asked(tmp_path, f"sleep 600 & echo $! > {mark}; wait", timeout_ms=timeout_ms)
        assert answer.verdict is Verdict.SILENT
        # On a busy machine, the command may have had no time to start or to be killed. It gets 90 % of the timeout.
        if f"within {timeout_ms / 1000 * 0.9:.1f} s" in answer.detail and mark.exists() and mark.read_text().strip():
            break
    until(lambda: read_process(int(mark.read_text())) is None)


def test_two_questions_share_one_run(tmp_path: Path) -> None:
    count = tmp_path / "count"

    async def scenario() -> list[ArbiterAnswer]:
        one = driver(tmp_path, command=script(tmp_path, f"echo run >> {count}; sleep 0.2"))
        return await asyncio.gather(one.ask(look(1)), one.ask(look(2)))

    answers = asyncio.run(scenario())
    assert [(answer.key, answer.verdict) for answer in answers] == [(1, Verdict.CLEAR), (2, Verdict.CLEAR)]
    assert count.read_text() == "run\n"


def test_a_program_that_is_not_there_is_silence_with_the_remedy(tmp_path: Path) -> None:
    answer = asyncio.run(driver(tmp_path, command="/nowhere/check").ask(look()))
    assert answer.verdict is Verdict.SILENT and "correct `command`" in answer.detail


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ({}, "there is no command"),
        ({"command": "check"}, "absolute path"),
        ({"command": "/bin/sh 'open"}, "close the quotation"),
        ({"command": "/bin/true", "clear": "256"}, "exit codes from 0 to 255"),
        ({"command": "/bin/true", "clear": ""}, "exit codes from 0 to 255"),
        ({"command": "/bin/true", "timeout": "3"}, "unknown option timeout"),
    ],
)
def test_invalid_options_give_a_one_sentence_error(tmp_path: Path, options: dict[str, str], sentence: str) -> None:
    with pytest.raises(ValueError, match=sentence) as raised:
        driver(tmp_path, **options)
    assert "\n" not in str(raised.value)
