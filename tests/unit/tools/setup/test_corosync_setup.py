"""Tests of `quorate init --engine corosync`, and of how `quorate check` judges corosync.conf and the key."""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner, Result

from quorate.base import locations
from quorate.cli.init import init
from quorate.host.engine import corosync_process
from quorate.host.places import PlaceError
from quorate.model.settings import Settings
from quorate.model.settings.corosync_change import plan_reloads
from quorate.model.words import in_words
from quorate.tools.setup.corosync import examine_corosync
from tests.messages import has_message


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("COROSYNC_MAIN_CONFIG_FILE", str(tmp_path / "corosync.conf"))
    return tmp_path


def write(place: Path, *more: str) -> Result:
    nodes = ["--node", "a=10.0.0.1,10.1.0.1", "--node", "b=10.0.0.2,10.1.0.2"]
    target = ["--config", str(place / "quorate.toml"), "--this", "a", "--cluster", "shop", "--engine", "corosync"]
    return CliRunner().invoke(init, [*target, *nodes, *more], standalone_mode=False)


def errors(place: Path) -> list[str]:
    settings = Settings.parse((place / "quorate.toml").read_text(), "quorate.toml")
    return [
        in_words(problem.full_message)
        for problem in examine_corosync(settings)
        if problem.is_fatal and problem.message_code != "machine.no-corosync"
    ]


def test_file_and_key_are_written_and_fit(place: Path) -> None:
    done = write(place)
    assert done.return_value == 0, done.output
    assert (place / "authkey").stat().st_mode & 0o777 == 0o400
    assert (place / "authkey").stat().st_size == 256
    owner = [error for error in errors(place) if "chown" not in error]  # the user who runs the tests owns them
    assert owner == []


def test_an_existing_file_is_checked_and_kept(place: Path) -> None:
    write(place)
    conf = place / "corosync.conf"
    text = conf.read_text() + "# by hand\n"
    conf.write_text(text)
    assert write(place, "--force").return_value == 0
    conf.write_text(text)
    (place / "quorate.toml").unlink()
    assert write(place).return_value == 0
    assert conf.read_text() == text
    (place / "quorate.toml").unlink()
    conf.write_text(text.replace("aes256", "none"))
    refused = write(place)
    assert refused.return_value == 108
    assert has_message(refused.output, "conf.no-encryption")
    assert not (place / "quorate.toml").exists()


PACKAGED = """totem {
	version: 2
	cluster_name: debian
	crypto_cipher: none
}
nodelist {
	# Change/uncomment/add node sections to match cluster configuration
	node {
		# name: node1
		nodeid: 1
		ring0_addr: 127.0.0.1
	}
}
"""


def test_the_example_of_the_package_gives_way_and_a_file_of_a_cluster_does_not(place: Path) -> None:
    conf = place / "corosync.conf"
    conf.write_text(PACKAGED)
    done = write(place)
    assert done.return_value == 0 and "the example of the package" in done.output
    assert "ring0_addr: 10.0.0.1" in conf.read_text()
    (place / "quorate.toml").unlink()
    conf.write_text(PACKAGED.replace("127.0.0.1", "10.9.0.1"))
    assert write(place).return_value == 108


def test_a_readable_key_is_refused(place: Path) -> None:
    write(place)
    (place / "authkey").chmod(0o644)
    assert any("others may read or write it" in error for error in errors(place))
    (place / "authkey").unlink()
    assert any("there is no key file" in error for error in errors(place))


def test_a_serial_line_is_refused(place: Path) -> None:
    done = write(place, "--serial", "a=/dev/ttyS0,b=/dev/ttyS0")
    assert done.return_value == 78
    assert "no serial links" in done.output


@pytest.mark.parametrize("runs", [False, True])
def test_times_of_an_earlier_version_are_corrected_before_corosync_starts(
    place: Path, monkeypatch: pytest.MonkeyPatch, runs: bool
) -> None:
    write(place)
    settings = Settings.parse((place / "quorate.toml").read_text(), "quorate.toml")
    conf = place / "corosync.conf"
    good = conf.read_text()
    former = good.replace("_interval: 200", "_interval: 50").replace("_timeout: 700", "_timeout: 250")
    conf.write_text(former)
    monkeypatch.setattr(locations, "is_corosync_running", lambda: runs)
    # The user who runs the tests owns the key.
    monkeypatch.setattr(corosync_process, "key_file_problem", lambda key: "")
    corosync_process.check_configuration(settings)
    warnings = [problem.message_code for problem in examine_corosync(settings) if not problem.is_fatal]
    if runs:
        assert conf.read_text() == former and warnings == ["conf.link-shaky", "conf.link-shaky"]
    else:
        assert (
            "knet_ping_timeout: 700" in conf.read_text() and "_timeout: 250" not in conf.read_text() and warnings == []
        )


def test_corosync_finds_the_directories_that_only_its_unit_makes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wanted = (tmp_path / "lib/corosync", tmp_path / "log/corosync")
    monkeypatch.setattr(corosync_process, "COROSYNC_DIRECTORIES", wanted)
    monkeypatch.setattr(locations, "is_corosync_running", lambda: False)
    monkeypatch.setattr(locations, "_COROSYNC_PATH", str(tmp_path))
    (tmp_path / "corosync").write_text("#!/bin/sh\n")
    (tmp_path / "corosync").chmod(0o755)
    assert corosync_process.child_commands()[0][:2] == [str(tmp_path / "corosync"), "-f"]
    assert all(directory.is_dir() for directory in wanted)
    (tmp_path / "file").touch()
    monkeypatch.setattr(corosync_process, "COROSYNC_DIRECTORIES", (tmp_path / "file/corosync",))
    with pytest.raises(PlaceError, match="cannot be created"):
        corosync_process.child_commands()


@pytest.mark.parametrize("answer", ["", "Could not reload", "read-only"])
def test_a_running_corosync_gets_corrected_timeouts_and_a_refusal_is_harmless(
    place: Path, monkeypatch: pytest.MonkeyPatch, answer: str
) -> None:
    write(place)
    settings = Settings.parse((place / "quorate.toml").read_text(), "quorate.toml")
    conf = place / "corosync.conf"
    former = conf.read_text().replace("_interval: 200", "_interval: 50").replace("_timeout: 700", "_timeout: 250")
    conf.write_text(former)
    monkeypatch.setattr(corosync_process, "_reload_corosync", lambda: answer)
    if answer == "read-only":
        monkeypatch.setattr(os, "replace", lambda source, target: (_ for _ in ()).throw(OSError(errno.EROFS, answer)))
    change = corosync_process.ReconfigurationThread(settings, settings, is_corosync_running=True)
    change.run()
    assert change.problem == ""
    assert ("knet_ping_timeout: 700" in conf.read_text()) == (not answer)


@pytest.mark.parametrize("answer", ["", "not now"])
def test_a_symlinked_corosync_conf_keeps_its_link_and_mode(
    place: Path, monkeypatch: pytest.MonkeyPatch, answer: str
) -> None:
    """Some sites keep the files of /etc elsewhere.

    A change must reach the link's target, even if it waits for the next start.
    """
    write(place)
    settings = Settings.parse((place / "quorate.toml").read_text(), "quorate.toml")
    link, conf = place / "corosync.conf", place / "kept" / "ours.conf"
    conf.parent.mkdir()
    link.rename(conf)
    conf.chmod(0o640)
    link.symlink_to(conf)
    monkeypatch.setattr(corosync_process, "_reload_corosync", lambda: answer)
    monkeypatch.setattr(corosync_process, "key_file_problem", lambda key: "")
    following, former = msgspec.structs.replace(settings, token_ms=3000), conf.read_text()
    corosync_process.ReconfigurationThread(settings, following, is_corosync_running=True).run()
    monkeypatch.setattr(locations, "is_corosync_running", lambda: False)
    corosync_process.check_configuration(following)
    assert conf.read_text() == plan_reloads(former, settings, following).final_text != former
    assert link.is_symlink() and stat.S_IMODE(conf.stat().st_mode) == 0o640
    assert [entry.name for entry in conf.parent.iterdir()] == ["ours.conf"]
