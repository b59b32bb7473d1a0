"""Control the client's write load and parse its reports. The module `witness` is the program that writes."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

from .machines import Machines, Trouble, shell_wait

STATE_DIRECTORY = "/var/lib/witness"
RATE = 400  # writes per second unless $RATE is set; more would only take CPU time from the controllers


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """The client's report on one period.

    `pause` is the duration of the slowest write in seconds, and `when` is its time by the client's clock. `rivals`
    counts how often two controllers could have written. `more` lists the first errors and bad blocks.
    """

    writes: int
    errors: int
    lost: int
    torn: int
    pause: float = 0.0
    when: str = ""
    rivals: int = 0
    more: str = ""

    @property
    def is_sound(self) -> bool:
        return not (self.errors or self.lost or self.torn or self.rivals)

    @property
    def is_good(self) -> bool:
        return self.writes > 0 and self.is_sound

    def __str__(self) -> str:
        counts = f"{self.writes} writes acknowledged, {self.lost} lost, {self.torn} torn, {self.errors} errors"
        rivals = f"; two controllers might have written, {self.rivals} times" if self.rivals else ""
        return f"{counts}{rivals}; pause {self.pause:.1f} s {self.when} {self.more}".rstrip()


def parse(text: str) -> Verdict:
    """Parse a report of `witness`. Raise `Trouble` if it is incomplete, because that must not count as a pass."""
    wrote = re.search(r"^(\d+) writes acknowledged .* (\d+) errors$", text, re.MULTILINE)
    read = re.search(r"^read back: \d+ blocks, (\d+) lost, (\d+) torn$", text, re.MULTILINE)
    if wrote is None or read is None:
        raise Trouble(f"the client's witness has not judged: {text.strip()[-1000:] or 'no output'}")
    pause = re.search(r"^pause ([\d.]+) s (from \S+ to [\d:.]+)", text, re.MULTILINE)  # the longest comes first
    return Verdict(
        writes=int(wrote[1]),
        errors=int(wrote[2]),
        lost=int(read[1]),
        torn=int(read[2]),
        pause=float(pause[1]) if pause else 0.0,
        when=pause[2] if pause else "",
        more="; ".join(re.findall(r"^(?:error|block) .*", text, re.MULTILINE)),
    )


class Writes:
    """The write load on one volume. It runs from `begin` to `end`, so nothing between two verdicts is missed."""

    def __init__(self, machines: Machines, name: str) -> None:
        self._machines, self._unit, self._state = machines, f"witness-{name}", f"{STATE_DIRECTORY}/{name}"

    def begin(self, path: str) -> None:
        """Start the writes, and return once they are running. Data from before the last `end` must still be there."""
        program = f"python3 -IS {self._state}.py {path} {self._state} {os.environ.get('RATE') or RATE}"
        self._machines.run(
            "client",
            f"""mkdir -p {STATE_DIRECTORY}; cat > {self._state}.py; systemctl is-active -q {self._unit} && exit
            rm -f {self._state}.said; systemd-run -q --collect --unit {self._unit} {program}
            {shell_wait(f"[ -e {self._state}.said ]", 200)}""",
            data=Path(__file__).with_name("witness.py").read_bytes(),
        )

    def verdict(self) -> Verdict:
        """Return the verdict on the time since the previous one. This waits for the writes in flight."""
        report = f"{self._state}.said"
        script = f"rm -f {report}; systemctl kill --signal=USR1 {self._unit} && {shell_wait(f'[ -e {report} ]', 280)} && cat {report}"
        return parse(self._machines.ask("client", script)[1])

    def end(self) -> None:
        self._machines.run("client", f"systemctl stop {self._unit}; sync")

    def forget(self) -> None:
        """Discard the record of earlier writes, because the volume is new."""
        self._machines.run("client", f"rm -f {self._state}")
