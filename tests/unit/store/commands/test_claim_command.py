"""Tests of `quorate claim` against a fake store: exit codes, messages, and stopping a command whose claim is lost."""

from __future__ import annotations

import contextlib
import json
import os
import pty
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate import claims
from quorate.cli.claim import claim
from quorate.model.store import requests as rq
from quorate.store.commands import holding
from tests.messages import has_message
from tests.waiting import until

from .claim_command_helpers import Played, guardians


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Played]:
    monkeypatch.setenv("QUORATE_RUN", str(tmp_path))
    played = Played(tmp_path)
    yield played
    played.answer = lambda request: rq.ClaimStatus("backup", "", is_held_by_requester=False)
    until(lambda: not guardians(tmp_path), "no guardian is left")
    played.listener.close()


def run(*words: str) -> tuple[int, str]:
    done = CliRunner().invoke(claim, words, standalone_mode=False)
    if done.exception is not None:
        raise done.exception
    return done.return_value, done.output


def test_a_claim_held_by_this_node_exits_with_0(store: Played) -> None:
    assert run("backup") == (0, "")


def test_a_claim_held_by_another_node_exits_with_1(store: Played) -> None:
    store.answer = lambda request: rq.ClaimStatus("backup", "n2", is_held_by_requester=False)
    assert run("backup") == (1, "n2 has the claim backup\n")


def test_an_undecided_claim_exits_with_75(store: Played) -> None:
    store.answer = lambda request: rq.UnavailableReply("not-off", subject="n2")
    code, err = run("backup")
    assert code == 75 and err.startswith("error: the store waits until n2 is known to be off")


def test_a_command_runs_and_the_claim_is_given_back(store: Played) -> None:
    assert run("backup", "--", "sh", "-c", "exit 3")[0] == 3
    first, last = store.asked[0], store.asked[-1]
    assert (
        isinstance(first, rq.ClaimRequest)
        and isinstance(last, rq.ReleaseClaimRequest)
        and first.holder == last.holder != ""
    )


def test_a_command_ends_when_the_claim_is_lost(store: Played) -> None:
    store.answer = lambda request: rq.ClaimStatus("backup", "n1", is_held_by_requester=len(store.asked) < 3)
    code, err = run("backup", "--", "sleep", "60")
    assert code == 75 and "the command was ended" in err


def test_without_a_store_it_says_what_to_do(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_RUN", str(tmp_path))
    monkeypatch.setattr(holding, "BRIEF_OUTAGE_SECONDS", 0.0)
    code, err = run("backup")
    assert code == 102 and "[store]" in err


def test_a_program_has_the_claim_within_a_block(store: Played) -> None:
    with claims.claim("backup") as held:
        assert held and isinstance(store.asked[-1], rq.ClaimRequest)
    assert isinstance(store.asked[-1], rq.ReleaseClaimRequest)
    store.answer = lambda request: rq.UnavailableReply("not-off", subject="n2")
    with pytest.raises(claims.ClaimError, match="known to be off"), claims.claim("backup"):
        pass


def test_a_claim_is_given_back_to_the_next_process_of_the_store(store: Played) -> None:
    """Otherwise nobody could ever get the claim again."""
    with claims.claim("backup") as held:
        assert held
        store.breaks_off = True
    assert isinstance(store.asked[-1], rq.ReleaseClaimRequest) and len(store.asked) == 3


def test_a_claim_is_given_back_after_a_long_fencing(store: Played, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holding, "BRIEF_OUTAGE_SECONDS", 0.0)
    monkeypatch.setattr(holding, "RETRY_PAUSE_SECONDS", 0.01)
    later = {10: rq.ClaimStatus("backup", "", is_held_by_requester=False)}
    mine = rq.ClaimStatus("backup", "n1", is_held_by_requester=True)
    store.answer = lambda request: (
        mine if isinstance(request, rq.ClaimRequest) else later.get(len(store.asked), rq.UnavailableReply("not-off"))
    )
    assert run("backup", "--", "true")[0] == 0 and len(store.asked) == 10


def test_the_claim_of_a_terminated_command_is_released(store: Played) -> None:
    """A restarted store still has the claim."""
    store.answer = lambda request: rq.ClaimStatus("backup", "n1", is_held_by_requester=len(store.asked) < 2)
    assert run("backup", "--", "sleep", "60")[0] == 75 and isinstance(store.asked[-1], rq.ReleaseClaimRequest)


def test_a_delayed_release_is_reported_and_can_be_interrupted(store: Played, monkeypatch: pytest.MonkeyPatch) -> None:
    """The exit code stays that of the command."""
    monkeypatch.setattr(holding, "BRIEF_OUTAGE_SECONDS", 0.0)
    monkeypatch.setattr(holding, "RETRY_PAUSE_SECONDS", 0.011)
    pauses, sleep = list[float](), time.sleep

    def pause(seconds: float) -> None:
        pauses.append(seconds)
        if seconds == holding.RETRY_PAUSE_SECONDS and pauses.count(seconds) == 3:  # the fixture sleeps too
            raise KeyboardInterrupt
        sleep(seconds)

    monkeypatch.setattr(holding.time, "sleep", pause)
    mine = rq.ClaimStatus("backup", "n1", is_held_by_requester=True)
    store.answer = lambda request: (
        mine if isinstance(request, rq.ClaimRequest) else rq.UnavailableReply("not-off", subject="n2")
    )
    code, err = run("backup", "--", "sh", "-c", "exit 3")
    assert code == 3 and err.count("for two minutes") == 1 and "quorate claim backup --release" in err


def test_an_exception_of_the_program_is_not_hidden(store: Played) -> None:
    mine = rq.ClaimStatus("backup", "n1", is_held_by_requester=True)

    def refuse_the_program(request: object) -> object:
        """Refuse the first release of each holder. The second comes from the guardian."""
        return (
            rq.RefusedReply(code="full")
            if isinstance(request, rq.ReleaseClaimRequest) and store.asked.count(request) == 1
            else mine
        )

    store.answer = refuse_the_program
    with pytest.raises(ZeroDivisionError), claims.claim("backup"):
        raise ZeroDivisionError
    with pytest.raises(claims.ClaimError, match="full"), claims.claim("backup"):
        pass


IN_TERMINAL = """
import fcntl, termios
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
from quorate.cli.claim import claim
claim(["backup", "--", "sh", "-c", "read word && echo got $word"])
"""


def test_a_command_reads_from_the_terminal(store: Played) -> None:
    """`rsync` may ask for a password."""
    terminal, end = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-c", IN_TERMINAL], stdin=end, stdout=end, stderr=end, start_new_session=True
    )
    os.close(end)
    os.write(terminal, b"secret\n")
    output = b""
    with contextlib.suppress(OSError):  # raised when the terminal closes
        while b"got secret" not in output and select.select([terminal], [], [], 60)[0]:
            output += os.read(terminal, 1024)
    process.kill()
    process.wait()
    os.close(terminal)
    assert b"got secret" in output


def test_a_name_may_follow_the_end_of_the_options(store: Played) -> None:
    assert run("--", "no-such-program") == (0, "")


def test_the_guardian_releases_a_name_after_a_lost_answer(store: Played, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holding, "BRIEF_OUTAGE_SECONDS", 0.0)
    free = rq.ClaimStatus("backup", "", is_held_by_requester=False)
    store.answer = lambda request: (
        rq.UnavailableReply("slow", may_take_effect=True) if isinstance(request, rq.ClaimRequest) else free
    )
    assert run("backup", "--", "true")[0] == 75
    first = store.asked[0]
    assert isinstance(first, rq.ClaimRequest)
    until(lambda: rq.ReleaseClaimRequest("backup", first.holder) in store.asked, "it is released")


def test_a_non_numeric_time_is_refused(store: Played) -> None:
    store.answer = lambda request: rq.ClaimStatus("backup", "n2", is_held_by_requester=False)
    code, err = run("backup", "--wait", "nan")
    assert code == 64 and "nan" in err


def test_a_claim_is_not_given_back_under_a_running_command(store: Played) -> None:
    store.answer = lambda request: rq.RefusedReply(code="held-by-command", subject="backup")
    code, err = run("backup", "--release")
    assert code == 1 and has_message(err, "store.held-by-command")


@pytest.mark.parametrize(("node", "is_held", "exit_code"), [("n1", True, 0), ("n2", False, 1), ("", False, 1)])
def test_a_claim_is_shown_as_json(store: Played, node: str, is_held: bool, exit_code: int) -> None:
    store.answer = lambda request: rq.ClaimList((rq.ClaimStatus("backup", node, is_held_by_requester=is_held),))
    code, output = run("backup", "--show", "--json")
    assert code == exit_code == run("backup", "--show")[0]
    assert json.loads(output) == {"name": "backup", "node": node or None, "held_here": is_held, "job": None}


@pytest.mark.parametrize("has_exited", [False, True])
def test_a_quiet_refusal_names_only_processes_that_outlived_their_command(store: Played, has_exited: bool) -> None:
    job = rq.ClaimJob(processes=(rq.JobProcess(7, "rs\nync"),), process_count=3, has_command_exited=has_exited)
    store.answer = lambda request: rq.ClaimStatus("backup", "n1", is_held_by_requester=False, job=job)
    code, output = run("backup", "--quiet")
    assert (code, output.count("\n")) == (1, int(has_exited))
    assert ("PID 7 (rs" in output and "2 more" in output) == has_exited
