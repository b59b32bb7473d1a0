"""What daemons and commands create is safe and usable whatever umask they are started with."""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import pytest

from quorate.host.scheduler import worker
from quorate.model.words import in_words
from quorate.tools import pacemaker_commands
from quorate.tools.setup import check
from tests import REPO_ROOT, build
from tests.unit.tools.fake_manager import CIB, FakeManager
from tests.waiting import PATIENCE_SECONDS, until

UMASKS = (0o000, 0o022, 0o077)


def run(umask: int, *words: str, **environ: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", *words],
        umask=umask,
        env=os.environ | environ,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
    )


def modes(top: Path) -> Mapping[str, int]:
    return {str(path.relative_to(top)): stat.S_IMODE(path.lstat().st_mode) for path in top.rglob("*")}


@pytest.mark.parametrize("umask", UMASKS)
def test_the_first_files_of_a_node(tmp_path: Path, umask: int) -> None:
    config = {"QUORATE_CONFIG": str(tmp_path / "etc/quorate/quorate.toml")}
    places = [
        "--key-file",
        f"{tmp_path}/etc/quorate/authkey",
        "--state-dir",
        f"{tmp_path}/lib",
        "--run-dir",
        f"{tmp_path}/run",
    ]
    nodes = ["--cluster", "c", "--node", "n1=127.0.0.1", "--node", "n2=127.0.0.2", "--this", "n1"]
    assert run(umask, "quorate.cli.main", "keygen", f"{tmp_path}/etc/quorate/authkey").returncode == 0
    result = run(umask, "quorate.cli.main", "init", *nodes, *places, **config)
    assert result.returncode == 0, result.stderr
    assert modes(tmp_path) == {
        "etc": 0o755,
        "etc/quorate": 0o755,
        "etc/quorate/quorate.toml": 0o644,
        "etc/quorate/authkey": 0o600,
    }


@pytest.mark.parametrize("umask", UMASKS)
def test_a_daemon_creates_its_directories_with_the_right_modes(tmp_path: Path, umask: int) -> None:
    """The daemon exits right after that, because it has no key."""
    head = f'state_dir = "{tmp_path}/var/lib"\nrun_dir = "{tmp_path}/run/q"\nkey_file = "{tmp_path}/none"\n'
    (tmp_path / "quorate.toml").write_text(build.settings_toml(head))
    ended = run(umask, "quorate.cli.main", "run", "--config", str(tmp_path / "quorate.toml"))
    assert ended.returncode == 78 and "there is no key file" in ended.stderr
    (tmp_path / "quorate.toml").unlink()
    assert modes(tmp_path) == {"var": 0o755, "var/lib": 0o750, "run": 0o755, "run/q": 0o755, "run/q/last-exit": 0o644}


@pytest.mark.parametrize("umask", UMASKS)
def test_copies_of_the_configuration_are_private(tmp_path: Path, umask: int) -> None:
    cib, shadows = tmp_path / "cib.xml", tmp_path / "shadows"
    cib.write_bytes(CIB)
    cib.chmod(0o600)
    environ = {"CIB_file": str(cib), "CIB_shadow_dir": str(shadows), "HOME": str(tmp_path)}
    assert (
        run(umask, "quorate.tools.pacemaker_commands", "crm_shadow", "--batch", "--create", "one", **environ).returncode
        == 0
    )
    assert (
        run(umask, "quorate.tools.pacemaker_commands", "crm", "cib", "import", str(cib), "two", **environ).returncode
        == 0
    )
    assert (
        run(
            umask,
            "quorate.tools.pacemaker_commands",
            "crm_mon",
            "-1",
            "--output-as=html",
            f"--output-to={tmp_path}/page",
            **environ,
        ).returncode
        == 0
    )
    actual = modes(tmp_path)
    assert actual["shadows/shadow.one"] == actual["shadows/shadow.two"] == 0o600
    assert actual["shadows"] == 0o750 & ~umask and actual["page"] == 0o644 & ~umask


def test_inputs_of_the_scheduler_are_private(tmp_path: Path) -> None:
    former = os.umask(0o022)
    try:
        inputs = worker.InputArchive(tmp_path)
        inputs.save(b"<cib/>")
        until(lambda: inputs.is_written)
    finally:
        os.umask(former)
    assert modes(tmp_path)["pe-input-0.bz2"] == 0o640


def test_the_tool_server_leaves_files_to_callers_with_a_umask_of_their_own(tmp_path: Path) -> None:
    client = tmp_path / "crm_mon"
    client.symlink_to(REPO_ROOT / "scripts/quorate-command")
    environ = {**os.environ, "QUORATE_RUN": str(tmp_path), "QUORATE_PYTHON": sys.executable}
    with (
        FakeManager(str(tmp_path)),
        subprocess.Popen([sys.executable, "-m", "quorate.tools.server", "--run-dir", str(tmp_path)], umask=0) as server,
    ):
        try:
            while not (tmp_path / "tools.sock").exists():
                assert server.poll() is None
            for umask, mode in ((0o000, 0o644), (0o077, 0o600)):
                page = tmp_path / f"page{umask}"
                subprocess.run(
                    [client, "-1", f"--output-to={page}"],
                    env=environ,
                    umask=umask,
                    check=True,
                    timeout=PATIENCE_SECONDS,
                )
                assert stat.S_IMODE(page.stat().st_mode) == mode
        finally:
            server.terminate()


@pytest.mark.parametrize(
    ("words", "writes"),
    [
        ("crm configure save a", True),
        ("crm_mon -1 -h a", True),
        ("crm_verify -LS a", True),
        ("crm_resource -l", False),
        ("crm_mon -1", False),
    ],
)
def test_which_calls_write_files(words: str, writes: bool) -> None:
    name, *args = words.split()
    assert pacemaker_commands.writes_file(name, args) is writes


def test_other_writers_of_a_file_that_names_root_commands_are_described(tmp_path: Path) -> None:
    path = tmp_path / "quorate.toml"
    path.write_text("")
    for mode, expected in (
        (0o644, ""),
        (0o600, ""),
        (0o666, "is world-writable"),
        (0o646, "is world-writable"),
    ):
        path.chmod(mode)
        assert in_words(check.describe_other_writers(path)) == expected
    tmp_path.chmod(0o777)
    assert in_words(check.describe_other_writers(tmp_path)) == "is world-writable"
    tmp_path.chmod(0o1777)
    assert check.describe_other_writers(tmp_path) == check.describe_other_writers(tmp_path / "none") == ""
    if os.geteuid() == 0:
        os.chown(path, 0, 4321)
        path.chmod(0o664)
        assert in_words(check.describe_other_writers(path)) == "is writable by the group 4321"
        os.chown(path, 4321, 0)
        assert in_words(check.describe_other_writers(path)) == "belongs to 4321"
