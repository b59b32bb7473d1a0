"""Drive the virtual machines of `tests/machines/vms`: shelf, c1, c2 and client."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "tests/machines/vms/build.sh"
LAB = (sys.executable, "-I", str(TOP / "tests/machines/vms/lab.py"))
CONTROLLERS = ("c1", "c2")
ALL = ("c1", "c2", "client", "shelf")
COMMAND_SECONDS = 900.0
STARTS = 4  # `lab up` waits for five minutes, and goes on where it was when it is called again


class Trouble(Exception):
    """One sentence for people."""


def other_than(controller: str) -> str:
    (other,) = set(CONTROLLERS) - {controller}
    return other


def built() -> Path:
    """Where the machines' root and kernel are; `lab` has the same default."""
    return Path(os.environ.get("STORAGE_LAB", "/var/tmp/storage-lab"))


def needs(*, is_built: bool = True) -> str | None:
    """What is missing for the machines here, as a sentence, or None. `is_built` False: whether they can be built."""
    if os.geteuid() != 0:
        return "the storage laboratory needs root"
    if is_built and not (built() / "base.raw").exists():
        return f"the storage laboratory is not built yet: run {BUILD}"
    return None


def say(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} load {os.getloadavg()[0]:4.1f}  {text}", flush=True)


def waiting(condition: str, seconds: int) -> str:
    """For a shell in a machine: it fails if `condition` is not so in time. It starts no process, which costs much there."""
    rest = "read -rt 0.3 -u 9"
    return f"( exec 9<> <(:); SECONDS=0; until {condition}; do [ $SECONDS -lt {seconds} ] || exit 1; {rest}; done; exit 0 )"


def make_ready() -> None:
    """Builds it if that was not done yet. Raises Trouble."""
    if missing := needs(is_built=False):
        raise Trouble(missing)
    if needs():
        say("the storage laboratory is built, which takes some minutes")
        build()


def build() -> None:
    """Raises Trouble."""
    if subprocess.run([BUILD], check=False).returncode:
        raise Trouble(f"{BUILD} failed: see above")


class Machines:
    """`name`: of this laboratory, where several run on one machine; "": $STORAGE_LAB_NAME."""

    def __init__(self, name: str = "") -> None:
        self._environment = {**os.environ, **({"STORAGE_LAB_NAME": name} if name else {})}

    def order(self, *words: str) -> None:
        """`lab WORDS`. Raises Trouble.

        What is started stays on one processor: a machine's kernel and its programs take turns with every system call, and on a busy host
        each turn would wait for another processor."""
        own = os.sched_getaffinity(0)
        chosen = {sorted(own)[ALL.index(words[1]) % len(own)]} if words[0] in ("up", "on") and len(words) > 1 else own
        done = subprocess.run(
            [*LAB, *words],
            capture_output=True,
            text=True,
            check=False,
            env=self._environment,
            preexec_fn=lambda: os.sched_setaffinity(0, chosen),
        )
        if done.returncode:
            raise Trouble(f"`lab {' '.join(words)}` failed: {done.stderr.strip() or done.stdout.strip()}")

    def up(self) -> None:
        """All machines, however long they take on a busy host. Raises Trouble."""
        self._start("shelf")  # the controllers look for its disks when they start
        with ThreadPoolExecutor() as pool:
            list(pool.map(self._start, [each for each in ALL if each != "shelf"]))

    def _start(self, machine: str) -> None:
        for last in range(STARTS - 1, -1, -1):
            try:
                self.order("up", machine)
                return
            except Trouble:
                if not last:
                    raise

    def ask(
        self, machine: str, script: str, *, data: bytes | None = None, seconds: float = COMMAND_SECONDS
    ) -> tuple[int, str]:
        """Exit code and all that a shell script there says."""
        try:
            done = subprocess.run(
                [*LAB, "ssh", machine, script],
                input=data or b"",
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                check=False,
                timeout=seconds,
                env=self._environment,
            )
        except subprocess.TimeoutExpired:
            raise Trouble(f"{machine} has not done in {seconds:.0f} s: {script.strip().splitlines()[0]}") from None
        return done.returncode, done.stdout.decode(errors="replace")

    def run(self, machine: str, script: str, *, data: bytes | None = None) -> str:
        """Raises Trouble if the script fails."""
        code, said = self.ask(machine, script, data=data)
        if code:
            raise Trouble(f"{machine} answers {code} to `{script.strip()[:300]}`: {said.strip()[-2000:]}")
        return said
