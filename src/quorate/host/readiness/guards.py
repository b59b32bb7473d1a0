"""What may keep a service from working though all of it is there: the firewall, AppArmor and SELinux, and limits of its users."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

from quorate.model.readiness import Fact

from .programs import output

PROFILES = Path("/sys/kernel/security/apparmor/profiles")
SELINUX = Path("/sys/fs/selinux/enforce")
LIMITS = ("/etc/security/limits.conf", "/etc/security/limits.d")
_COUNTED = re.compile(r"\s*counter packets \d+ bytes \d+|\[\d+:\d+\]\s*|\s*# handle \d+")
_RULES_MAX = 500


def firewall() -> Iterator[Fact]:
    """The rules for packets that come in, without counters: a line for each. Sets are not read: programs fill them while they run."""
    if shutil.which("nft"):
        rules = list(_of_nftables(output(["nft", "list", "ruleset"])))
    elif shutil.which("iptables-save"):
        told = output(["iptables-save", "-t", "filter"]).splitlines()
        rules = [_COUNTED.sub("", line).strip() for line in told if line.startswith((":INPUT", "-A INPUT"))]
    else:
        return
    yield Fact("firewall", "input", "\n".join(rules[:_RULES_MAX]))


def _of_nftables(text: str) -> Iterator[str]:
    """The rules of all chains that packets go through on their way in."""
    chain: list[str] = []
    for line in text.splitlines():
        plain = _COUNTED.sub("", line).strip()
        if plain.startswith("chain "):
            chain = []
        elif plain == "}":
            if any("hook input" in each for each in chain):
                yield from chain
            chain = []
        elif plain:
            chain.append(plain)


def confinement(programs: Iterable[str]) -> Iterator[Fact]:
    """Whether AppArmor or SELinux keeps them from what they are not known to do."""
    try:
        modes = dict(re.findall(r"^(\S+) \((\w+)\)$", PROFILES.read_text(), re.MULTILINE))
    except OSError:
        modes = {}
    for program in programs:
        mode = modes.get(program) or modes.get(program.rpartition("/")[2])
        yield Fact("confined", program, "enforce" if mode == "enforce" else "no")
    try:
        yield Fact("confined", "SELinux", "enforce" if SELINUX.read_text().strip() == "1" else "no")
    except OSError:
        yield Fact("confined", "SELinux", "no")


def limits(users: Iterable[str]) -> Iterator[Fact]:
    """The limits that pam_limits sets for each user by name."""
    places = [Path(LIMITS[0]), *sorted(Path(LIMITS[1]).glob("*.conf"))]
    rows: list[list[str]] = []
    for place in places:
        try:
            rows += [line.partition("#")[0].split() for line in place.read_text(errors="replace").splitlines()]
        except OSError:
            continue
    for user in users:
        found = {(row[1], row[2]): row[3] for row in rows if len(row) == 4 and row[0] in ("*", user)}
        yield Fact("limits", user, ", ".join(f"{kind} {name} {value}" for (kind, name), value in sorted(found.items())) or "none")
