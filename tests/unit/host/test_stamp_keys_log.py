"""Tests of small host utilities: the liveness timestamp, the key file's permissions, and log lines."""

from __future__ import annotations

import os
import re
import select
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.arbiter_servers.lock_service.server import log_line
from quorate.host import keys
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.shared_memory.stamp import StampReader, StampWriter
from quorate.model.files import authkey
from quorate.model.words.english.reports import SENTENCES
from quorate.model.words.reports import format_report
from tests.waiting import PATIENCE_SECONDS

KEY = authkey.AuthKey(epoch=3, secret=bytes(range(32)))


def test_a_timestamp_round_trips_and_a_new_writer_replaces_it(tmp_path: Path) -> None:
    reader = StampReader(tmp_path / "stamp")
    assert reader.read() is None
    writer = StampWriter(tmp_path / "stamp", 5)
    assert reader.read() == (os.getpid(), 5)
    writer.write_timestamp(2**60)
    assert reader.read() == (os.getpid(), 2**60)
    StampWriter(tmp_path / "stamp", 9)
    assert reader.read() == (os.getpid(), 9)


def test_a_timestamp_is_never_read_half_written(tmp_path: Path) -> None:
    """A torn read would make the reader kill a healthy manager, or let the watchdog expire."""
    path, times = tmp_path / "stamp", (2**56 - 1, 2**56)
    stamping = f"from quorate.host.shared_memory.stamp import *\nw = StampWriter(Path({str(path)!r}), {times[0]})\nprint(flush=True)\n"
    stamping += f"for _ in range(200_000):\n for now in {times}: w.write_timestamp(now, 1)"
    reader, seen = StampReader(path), set()
    with subprocess.Popen([sys.executable, "-Pc", stamping], stdout=subprocess.PIPE) as writer:
        assert writer.stdout is not None and writer.stdout.readline()
        while writer.poll() is None:
            seen.add(reader.read())
    assert seen <= {(writer.pid, now) for now in times} and writer.returncode == 0


def test_an_invalid_timestamp_file_counts_as_absent(tmp_path: Path) -> None:
    (tmp_path / "stamp").write_bytes(b"")
    assert StampReader(tmp_path / "stamp").read() is None
    (tmp_path / "stamp").write_bytes(b"x" * 32)
    assert StampReader(tmp_path / "stamp").read() is None


def key_file(directory: Path, mode: int = 0o600) -> Path:
    path = directory / "authkey"
    path.write_text(authkey.format_key_file([KEY]))
    path.chmod(mode)
    return path


def test_a_private_key_file_is_read(tmp_path: Path) -> None:
    assert keys.load_keys(key_file(tmp_path)) == (KEY,)


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o666, 0o660])
def test_a_key_that_others_may_touch_is_refused_with_the_remedy(tmp_path: Path, mode: int) -> None:
    with pytest.raises(authkey.AuthKeyError, match="chmod 600"):
        keys.load_keys(key_file(tmp_path, mode))


@pytest.mark.skipif(os.geteuid() != 0, reason="changing an owner needs root")
def test_a_foreign_key_file_is_refused(tmp_path: Path) -> None:
    path = key_file(tmp_path)
    os.chown(path, 12345, 12345)
    with pytest.raises(authkey.AuthKeyError, match="chown"):
        keys.load_keys(path)


def test_an_invalid_key_file_is_reported_with_its_path(tmp_path: Path) -> None:
    directory, binary, absent = tmp_path / "directory", tmp_path / "binary", tmp_path / "absent"
    directory.mkdir(mode=0o700)
    binary.write_bytes(b"\xff" * 100)
    binary.chmod(0o600)
    for path in (directory, binary, absent):
        with pytest.raises(authkey.AuthKeyError, match=f"{path}: .*quorate keygen"):
            keys.load_keys(path)


def test_known_codes_become_sentences_followed_by_the_remaining_fields() -> None:
    assert format_report("engine-gone", {"cause": "crash", "view": "3"}) == "The engine is gone: crash (view=3)"
    assert format_report("no-such", {"a": "1\n2"}) == "a=1 2"
    assert format_report("engine-gone", {"view": "3"}) == "view=3"
    assert format_report("engine-gone", {"cause": "{x} 100%"}) == "The engine is gone: {x} 100%"


def test_the_first_template_whose_fields_are_present_is_used() -> None:
    gone = {"node": "n2", "grace_ms": "5"}
    assert format_report("manager-gone", gone) == (
        "The manager of n2 is gone; for 5 ms nothing moves, then the node counts as lost"
    )
    assert format_report("manager-gone", {"cause": "x"}) == "The manager is absent: x"
    view = {"members": "a", "nodes": "a b", "lost": "", "view": "3.1.0"}
    assert format_report("view-changed", view) == "The membership is now a; up: a b (view=3.1.0)"


def test_every_sentence_can_be_filled() -> None:
    import string

    for code, templates in SENTENCES.items():
        for template in templates:
            names = {name for _, name, _, _ in string.Formatter().parse(template) if name}
            assert format_report(code, dict.fromkeys(names, "x")), code


def test_a_log_writes_whole_lines_above_its_threshold_and_reopens(tmp_path: Path) -> None:
    path = tmp_path / "log"
    log = Log("n1", "manager", str(path))
    log.write("debug", "x", {})
    log.write("error", "engine-gone", {"cause": "a\nb"})
    path.rename(tmp_path / "log.1")
    log.reopen()
    log.write("notice", "x", {"long": "y" * 20_000})
    first, second = (tmp_path / "log.1").read_text(), path.read_text()
    assert first.count("\n") == 1 and "n1 manager error engine-gone: The engine is gone: a b" in first
    assert second.count("\n") == 1 and len(second) <= 4096


@pytest.mark.parametrize("is_journal", [True, False])
def test_the_timestamp_is_omitted_only_for_the_journal(
    is_journal: bool, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """systemd sets JOURNAL_STREAM even if a unit's output is redirected to a file."""
    stderr_stat = os.fstat(2)
    monkeypatch.setenv(
        "JOURNAL_STREAM", f"{stderr_stat.st_dev}:{stderr_stat.st_ino if is_journal else stderr_stat.st_ino + 1}"
    )
    Log("n1", "manager").write("error", "x", {"error": "y"})
    log_line("error", "z")
    matches = [re.match(r"<3>|\d{4}-\d\d-\d\dT", line) for line in capfd.readouterr().err.splitlines()]
    assert [match and match[0][:1] for match in matches] == (["<"] * 2 if is_journal else ["2"] * 2)


def test_a_child_that_cannot_open_the_log_is_passed_the_new_descriptor(tmp_path: Path) -> None:
    path = tmp_path / "log"
    supervisor, console = (Log("n1", name, str(path)) for name in ("supervisor", "console"))
    logs = LogForOthers()
    assert logs.fileno() == -1
    logs.send_descriptor(supervisor)  # there is no child yet
    logs.create_socket_pair()
    path.rename(tmp_path / "log.1")
    supervisor.reopen()
    logs.send_descriptor(supervisor)
    assert select.select([logs], [], [], PATIENCE_SECONDS)[0]
    logs.take(console)
    logs.take(console)  # no second descriptor is pending
    console.write("notice", "x", {})
    assert "n1 console notice" in path.read_text() and (tmp_path / "log.1").read_text() == ""
    logs.close()


def test_a_stalled_reader_loses_lines_but_does_not_block(monkeypatch: pytest.MonkeyPatch) -> None:
    reading, writing = os.pipe()
    log = Log("n1", "engine")
    log._descriptor = writing
    second = os.dup(writing)
    monkeypatch.setattr("quorate.host.log.STANDARD_ERROR", second)
    for _ in range(1000):
        log.write("notice", "x", {"text": "y" * 1000})
    lost = log._dropped_lines
    assert lost > 800
    while len(os.read(reading, 1 << 20)) == 1 << 20:
        pass
    log.write("notice", "x", {})
    assert f"{lost} lines were left out" in os.read(reading, 1 << 20).decode()
    for descriptor in (reading, writing, second):
        os.close(descriptor)
