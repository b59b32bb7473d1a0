"""A kernel or a Python that lacks what a node needs is refused with a sentence, by each command that could start one."""

from __future__ import annotations

import errno
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.base import pidfds
from quorate.base.requirements import find_unmet_requirement
from quorate.cli.main import quorate
from quorate.supervisor import reloading, trial
from tests.waiting import PATIENCE_SECONDS


def failing(error: Exception):
    def call(*_, **__):
        raise error

    return call


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "quorate.toml"
    path.write_text(
        f'cluster = "c"\nnode = "n1"\nkey_file = "{tmp_path}/key"\nstate_dir = "{tmp_path}/state"\nrun_dir = "{tmp_path}/run"\n'
        '[[nodes]]\nname = "n1"\nid = 1\n[[links]]\nname = "a"\nkind = "udp"\naddresses = { n1 = "127.0.0.1" }\n'
    )
    monkeypatch.setenv("QUORATE_CONFIG", str(path))
    monkeypatch.setenv("QUORATE_RUN", f"{tmp_path}/run")
    return path


@pytest.mark.parametrize("command", ["run", "check", "remote", "join 127.0.0.1"])
def test_an_old_kernel_is_refused(command: str, config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pidfds, "open_process", failing(OSError(errno.ENOSYS, "Function not implemented")))
    monkeypatch.setattr(os, "umask", lambda mask: mask)
    result = CliRunner().invoke(quorate, command.split(), standalone_mode=False)
    assert result.return_value == 78 and "pidfd_open" in result.output and "Linux 5.3" in result.output


def test_a_reload_refuses_an_incomplete_python(config: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(signal, "sigtimedwait")
    with pytest.raises(trial.TrialError, match="built without signal.sigtimedwait"):
        trial.check_can_take_over(config, reloading.HANDOVER_FORMAT)


@pytest.mark.parametrize("module", ["_bz2", "_ctypes", "_ssl", "zlib"])
def test_a_missing_module_causes_no_traceback(module: str, config: Path) -> None:
    program = f"import sys; sys.modules[{module!r}] = None; from quorate.cli.main import main; main(['run'])"
    result = subprocess.run([sys.executable, "-Pc", program], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert result.returncode == 78 and f"built without {module}" in result.stderr, result.stderr


def test_a_remote_node_needs_no_bz2(config: Path) -> None:
    arguments = ["remote", "--key", f"{config.parent}/absent"]
    program = f"import sys; sys.modules['_bz2'] = None; from quorate.cli.main import main; main({arguments})"
    result = subprocess.run([sys.executable, "-Pc", program], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert result.returncode == 78 and arguments[-1] in result.stderr, result.stderr


def test_a_shortage_is_no_reason_to_refuse(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pidfds, "open_process", failing(OSError(errno.ENFILE, "Too many open files in system")))
    assert not find_unmet_requirement()


def test_a_python_without_the_calls_for_process_descriptors_is_enough(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
    assert not find_unmet_requirement()
    with subprocess.Popen(["sleep", "600"]) as child, open(pidfds.open_process(child.pid), "rb", 0) as process:
        is_inheritable = os.get_inheritable(process.fileno())
        pidfds.send_signal(process.fileno(), signal.SIGTERM)
        assert child.wait(PATIENCE_SECONDS) == -signal.SIGTERM and not is_inheritable
        with pytest.raises(ProcessLookupError):
            pidfds.send_signal(process.fileno(), 0)
    with pytest.raises(ProcessLookupError):
        pidfds.open_process(child.pid)
