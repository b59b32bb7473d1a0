"""What a client writes while something happens, and what it says of it afterwards. `witness` is its program."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

from .machines import Machines, Trouble, waiting

PLACE = "/var/lib/witness"
RATE = 400  # writes in a second, unless $RATE says it: more would only take the processor away from the controllers


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """`pause`: the longest, in seconds. `when`: by the client's clock. `rivals`: how often two controllers might have written.
    `more`: the first errors and bad blocks."""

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
        told = f"{self.writes} writes acknowledged, {self.lost} lost, {self.torn} torn, {self.errors} errors"
        rivals = f"; two controllers might have written, {self.rivals} times" if self.rivals else ""
        return f"{told}{rivals}; pause {self.pause:.1f} s {self.when} {self.more}".rstrip()


def parse(text: str) -> Verdict:
    """Raises Trouble: a witness that has not judged says nothing good."""
    wrote = re.search(r"^(\d+) writes acknowledged .* (\d+) errors$", text, re.MULTILINE)
    read = re.search(r"^read back: \d+ blocks, (\d+) lost, (\d+) torn$", text, re.MULTILINE)
    if wrote is None or read is None:
        raise Trouble(f"the client's witness has not judged: {text.strip()[-1000:] or 'it said nothing'}")
    pause = re.search(r"^pause ([\d.]+) s (from \S+ to [\d:.]+)", text, re.MULTILINE)  # the longest stands first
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
    """To one volume. They go on from `begin` to `end`, so nothing that happens between two verdicts is missed."""

    def __init__(self, machines: Machines, name: str) -> None:
        self._machines, self._unit, self._state = machines, f"witness-{name}", f"{PLACE}/{name}"

    def begin(self, path: str) -> None:
        """Returns when writes flow. What was written before the last `end` must still be there."""
        program = f"python3 -IS {self._state}.py {path} {self._state} {os.environ.get('RATE') or RATE}"
        self._machines.run(
            "client",
            f"""mkdir -p {PLACE}; cat > {self._state}.py; systemctl is-active -q {self._unit} && exit
            rm -f {self._state}.said; systemd-run -q --collect --unit {self._unit} {program}
            {waiting(f"[ -e {self._state}.said ]", 200)}""",
            data=Path(__file__).with_name("witness.py").read_bytes(),
        )

    def verdict(self) -> Verdict:
        """Of the time since the last one. Waits for the writes that are under way."""
        said = f"{self._state}.said"
        ask = (
            f"rm -f {said}; systemctl kill --signal=USR1 {self._unit} && {waiting(f'[ -e {said} ]', 280)} && cat {said}"
        )
        return parse(self._machines.ask("client", ask)[1])

    def end(self) -> None:
        self._machines.run("client", f"systemctl stop {self._unit}; sync")

    def forget(self) -> None:
        """The volume is a new one."""
        self._machines.run("client", f"rm -f {self._state}")
