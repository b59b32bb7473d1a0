"""Drive the virtual machines of `tests/machines/vms`: shelf, c1, c2 and client."""

from __future__ import annotations

import fcntl
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "tests/machines/vms/build.sh"
LAB = (sys.executable, "-I", str(TOP / "tests/machines/vms/lab.py"))
CONTROLLERS = ("c1", "c2")
ALL = ("c1", "c2", "client", "shelf")
COMMAND_SECONDS = 900.0
START_ATTEMPTS = 4  # `lab.py up` waits for five minutes, and continues where it was when it is called again


class Trouble(Exception):
    """A failure of the lab or of a test. The message is one sentence for the user."""


def other_than(controller: str) -> str:
    (other,) = set(CONTROLLERS) - {controller}
    return other


def built() -> Path:
    """Return the directory with the machines' root file system and kernel. `lab.py` has the same default."""
    return Path(os.environ.get("STORAGE_LAB", "/var/tmp/storage-lab"))


def needs(*, is_built: bool = True) -> str | None:
    """Return a sentence that says what the machines lack on this host, or None.

    With `is_built=False`, check only whether their image can be built.
    """
    if os.geteuid() != 0:
        return "the storage laboratory needs root"
    if is_built and not (built() / "base.raw").exists():
        return f"the storage laboratory is not built yet: run {BUILD}"
    return None


def say(text: str) -> None:
    """Print a progress line with the time and the host's load."""
    print(f"{time.strftime('%H:%M:%S')} load {os.getloadavg()[0]:4.1f}  {text}", flush=True)


def shell_wait(condition: str, seconds: int) -> str:
    """Return a shell command that waits for `condition`, and fails if it is not true within `seconds`.

    The loop runs no external program, because starting one is expensive in these machines.
    """
    sleep = "read -rt 0.3 -u 9"
    return f"( exec 9<> <(:); SECONDS=0; until {condition}; do [ $SECONDS -lt {seconds} ] || exit 1; {sleep}; done; exit 0 )"


def make_ready() -> None:
    """Build the machines' image unless it exists. Raise `Trouble` if that is not possible."""
    with hold_image(built()):
        pass


@contextmanager
def hold_image(directory: Path, packages: Sequence[str] = ()) -> Iterator[None]:
    """Lock the directory of an image, and build the image with these further packages unless it exists.

    Runs that start side by side may need the same image. Raise `Trouble` if it cannot be built.
    """
    if missing := needs(is_built=False):
        raise Trouble(missing)
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "base.raw").exists():
            say(f"building the image {directory.name}, which takes a few minutes")
            if subprocess.run(["env", f"STORAGE_LAB={directory}", BUILD, *packages], check=False).returncode:
                raise Trouble(f"{BUILD} failed: see above")
        yield


class Machines:
    """The virtual machines of one lab.

    `name` tells several labs on a host apart; the default is $STORAGE_LAB_NAME. `cpu_offset` lets two labs that do the
    same thing at the same time use different CPUs.
    """

    def __init__(self, name: str = "", image: Path | None = None, cpu_offset: int = 0) -> None:
        self._cpu_offset = cpu_offset
        self._environment = {
            **os.environ,
            **({"STORAGE_LAB_NAME": name} if name else {}),
            **({"STORAGE_LAB": str(image)} if image else {}),
        }

    def order(self, *words: str) -> None:
        """Run `lab.py` with these arguments. Raise `Trouble` on failure.

        A machine that this starts is pinned to one CPU. Its kernel and its programs alternate at every system call, and
        on a busy host each switch would otherwise wait for another CPU.
        """
        allowed_cpus = os.sched_getaffinity(0)
        cpus = (
            {sorted(allowed_cpus)[(ALL.index(words[1]) + self._cpu_offset) % len(allowed_cpus)]}
            if words[0] in ("up", "on") and len(words) > 1
            else allowed_cpus
        )
        result = subprocess.run(
            [*LAB, *words],
            capture_output=True,
            text=True,
            check=False,
            env=self._environment,
            preexec_fn=lambda: os.sched_setaffinity(0, cpus),
        )
        if result.returncode:
            raise Trouble(f"`lab {' '.join(words)}` failed: {result.stderr.strip() or result.stdout.strip()}")

    def power_state(self, machine: str) -> str:
        """Return "on" or "off"."""
        argv = [*LAB, "status", machine]
        return subprocess.run(argv, capture_output=True, text=True, check=True, env=self._environment).stdout.strip()

    def up(self) -> None:
        """Start all machines, with retries for a busy host. Raise `Trouble` on failure."""
        self._start("shelf")  # the controllers look for its disks when they start
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._start, [machine for machine in ALL if machine != "shelf"]))

    def _start(self, machine: str) -> None:
        for retries_left in range(START_ATTEMPTS - 1, -1, -1):
            try:
                self.order("up", machine)
                return
            except Trouble:
                if not retries_left:
                    raise

    def ask(
        self, machine: str, script: str, *, data: bytes | None = None, seconds: float = COMMAND_SECONDS
    ) -> tuple[int, str]:
        """Run a shell script on a machine, and return its exit code and its combined output."""
        try:
            result = subprocess.run(
                [*LAB, "ssh", machine, script],
                input=data or b"",
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                check=False,
                timeout=seconds,
                env=self._environment,
            )
        except subprocess.TimeoutExpired:
            raise Trouble(f"timed out after {seconds:.0f} s on {machine}: {script.strip().splitlines()[0]}") from None
        return result.returncode, result.stdout.decode(errors="replace")

    def run(self, machine: str, script: str, *, data: bytes | None = None) -> str:
        """Run a shell script on a machine, and return its output. Raise `Trouble` if it fails."""
        code, output = self.ask(machine, script, data=data)
        if code:
            raise Trouble(f"`{script.strip()[:300]}` exited with {code} on {machine}: {output.strip()[-2000:]}")
        return output
