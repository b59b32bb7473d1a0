"""Identifies the software that a stored run depends on, and installs the emulators or an earlier commit."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from tests.machines import ROOT

from .emulators import ENVIRONMENT, REQUIREMENTS
from .scenario import ScenarioError

_AGENT_PACKAGES = ("resource-agents", "fence-agents", "nginx")
_PEER_PACKAGES = {
    "pacemaker": ("pacemaker", "corosync", "corosync-qdevice", "sbd", "crmsh", *_AGENT_PACKAGES),
    "keepalived": ("keepalived", "nginx"),
}
_FOLLOWED_RECIPES = ("keepalived.md", "no-fence-device.md")
# These modules choose and judge runs, and have no effect on an outcome.
_JUDGING_MODULES = (
    "__init__",
    "__main__",
    "accepted",
    "campaign",
    "draw",
    "language",
    "results",
    "verdict",
    "versions",
)


def digest_of(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:10]


def stack_version(stack: str, checkout: Path) -> str:
    return _quorate_version(checkout) if stack == "quorate" else _format_packages(_PEER_PACKAGES[stack])


def _quorate_version(checkout: Path) -> str:
    """Return a version that changes with each edit of the product, whether it is committed or not."""
    files = [file for name in ("src", "agents", "scripts") for file in (checkout / name).rglob("*")]
    files += [checkout / "requirements.lock", *(checkout / "docs/recipes" / page for page in _FOLLOWED_RECIPES)]
    return f"quorate {_digest_files(files)}, {_format_packages((*_AGENT_PACKAGES, 'keepalived'))}"


def harness_version() -> str:
    machines = Path(ROOT, "tests/machines")
    files = [file for file in (machines / "parity").rglob("*.py") if file.stem not in _JUDGING_MODULES]
    files += [*(machines / "nemesis").rglob("*"), machines / "peer_stack.py", *Path(ROOT, "src/quorate/lab").rglob("*")]
    files += [
        REQUIREMENTS,
        machines / "bmc.py",
        *machines.glob("guest_clock.*"),
        *(machines / "parity/inside").glob("*.sh"),
    ]
    files += [Path(ROOT, "bench/stock_services.py"), Path(ROOT, "bench/workloads/replicated.py")]
    return _digest_files(files)


def install_emulators() -> None:
    """Install the programs of the emulated devices, unless they are there. Raises ScenarioError."""
    _run("sh", "tests/machines/packages.sh", "emulators")
    ready_file = ENVIRONMENT / f".ready-{_digest_files([REQUIREMENTS])}"
    if not ready_file.exists():
        print(f"Installing the emulators into {ENVIRONMENT}", flush=True)
        _run("sh", "tests/machines/environment.sh", sys.executable, str(ENVIRONMENT))
        _run(str(ENVIRONMENT / "bin/pip"), "install", "--quiet", "--requirement", str(REQUIREMENTS))
        ready_file.touch()


def install_release(revision: str, directory: Path) -> Path:
    """Make a checkout of a commit, with its own environment, below `directory`. Return it, or raise ScenarioError."""
    commit = _run("git", "rev-parse", "--verify", "--short=12", "--end-of-options", f"{revision}^{{commit}}")
    checkout = directory / commit
    if not (checkout / ".venv/.ready").exists():
        shutil.rmtree(checkout, ignore_errors=True)
        _run("git", "clone", "--quiet", "--no-checkout", ROOT, str(checkout))
        _run("git", "-C", str(checkout), "checkout", "--quiet", "--detach", commit)
        _run("make", "-C", str(checkout), ".venv/.ready")
    return checkout


def _digest_files(files: Iterable[Path]) -> str:
    sources = sorted(file for file in files if file.is_file() and "__pycache__" not in file.parts)
    return digest_of(b"\0".join(file.name.encode() + file.read_bytes() for file in sources))


def _format_packages(names: Iterable[str]) -> str:
    return _run("dpkg-query", "--show", "--showformat=${Package} ${Version}, ", *names).removesuffix(",")


def _run(*argv: str) -> str:
    try:
        return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, check=True).stdout.strip()
    except FileNotFoundError:
        raise ScenarioError(
            f"{argv[0]} is not installed: the parity test needs Debian or one of its derivatives"
        ) from None
    except subprocess.CalledProcessError as error:
        raise ScenarioError(f"{' '.join(argv)}: {error.stderr.strip()}") from None
