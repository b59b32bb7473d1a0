"""Files of the kernel and commands of the system, as the operations use them. A test gives another root and its own commands."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from quorate.base import kernel

from . import discovery, mapper

COMMAND_SECONDS = 20.0  # a busy controller needs seconds to start a program
OUTPUT_CHARS_MAX = 300
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class StepFailed(Exception):
    """A step has failed. One sentence says what did not work, and why."""


class System:
    def __init__(self, root: Path = Path("/")) -> None:
        self.root = root

    def run(self, *command: str, data: str = "", seconds: float = COMMAND_SECONDS) -> str:
        """Run a command, and return its output. Raises StepFailed."""
        environment = {**os.environ, "LC_ALL": "C", "PATH": _PATH}
        try:
            done = subprocess.run(
                command,
                input=data,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=seconds,
                check=False,
                env=environment,
            )
        except FileNotFoundError:
            raise StepFailed(f"{command[0]} is not installed: install the package that holds it") from None
        except subprocess.TimeoutExpired:
            raise StepFailed(f"`{' '.join(command[:3])}` has not ended in {seconds:.0f} s") from None
        if done.returncode:
            said = " ".join((done.stderr or done.stdout).split())[-OUTPUT_CHARS_MAX:]
            raise StepFailed(f"`{' '.join(command)}` ended with {done.returncode}: {said or 'no message'}")
        return done.stdout

    def mapper(self, action: str, name: str, table: str = "") -> str:
        """Call `suspend`, `resume`, `load`, `clear`, `table` or `status` of a device-mapper device. Raises StepFailed."""
        given = (name, table) if action == "load" else (name,)
        try:
            return getattr(mapper, action)(*given) or ""
        except OSError as error:
            raise StepFailed(f"device-mapper refuses `{action}` of {name}: {error.strerror}") from None

    def targets(
        self, address: str, port: int, initiator: str, reach_seconds: float, seconds: float
    ) -> list[str] | None:
        """Names of the iSCSI targets that are offered there to `initiator`; None: nobody answers."""
        try:
            return discovery.targets(address, port, initiator, reach_seconds, seconds)
        except OSError:
            return None
        except discovery.NoAnswer as error:
            raise StepFailed(f"{address}:{port} does not say which iSCSI targets it offers: {error}") from None

    def path(self, name: str) -> Path:
        return self.root / name.lstrip("/")

    def read(self, name: str) -> str:
        """The text of a file, without the end of the line; "" where there is none."""
        try:
            return self.path(name).read_text(errors="replace").strip()
        except OSError:
            return ""

    def write(self, name: str, value: str) -> None:
        """Write a file in one piece, as configfs wants it."""
        try:
            descriptor = os.open(self.path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o644)
            try:
                os.write(descriptor, value.encode())
            finally:
                os.close(descriptor)
        except OSError as error:
            raise StepFailed(f"{value!r} cannot be written to {name}: {error.strerror}") from None

    def write_secret(self, name: str, value: str) -> None:
        """Write as `write` does; the value is in no message."""
        try:
            self.write(name, value)
        except StepFailed as failure:
            raise StepFailed(str(failure).replace(repr(value), "a user's name or password")) from None

    def exists(self, name: str) -> bool:
        return self.path(name).exists()

    def list(self, name: str) -> list[str]:
        """The names in a folder, sorted; empty where there is no such folder."""
        try:
            return sorted(map(kernel.decode_name, os.listdir(self.path(name))))
        except OSError:
            return []

    def make(self, name: str) -> None:
        try:
            self.path(name).mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise StepFailed(f"{name} cannot be made: {error.strerror}") from None

    def remove(self, name: str) -> None:
        """Remove an object of configfs, with what the kernel has put into it. Nothing where there is none."""
        try:
            self.path(name).rmdir()
        except FileNotFoundError:
            pass
        except OSError as error:
            raise StepFailed(f"{name} cannot be removed: {error.strerror}") from None

    def link(self, name: str, to: str) -> None:
        try:
            if not self.path(name).is_symlink():
                self.path(name).symlink_to(self.path(to))
        except OSError as error:
            raise StepFailed(f"{name} cannot be linked: {error.strerror}") from None

    def unlink(self, name: str) -> None:
        try:
            self.path(name).unlink(missing_ok=True)
        except OSError as error:
            raise StepFailed(f"{name} cannot be removed: {error.strerror}") from None
