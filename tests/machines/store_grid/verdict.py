"""Judge what was seen in quorate's cells, beside etcd's. A failure fails the run, and a price is only printed."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

import msgspec

from .cells import Cell

_COMMAND = re.compile(
    r"stonith_admin --(?:confirm|reboot|fence) n\d|quorate store (?!status)[a-z-]+ n\d|quorate (?:reload|arbiter add)"
    r"|systemctl (?:start|restart|stop) quorate"
)


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen from outside. Times count from the fault."""

    doubled_claims: tuple[str, ...] = ()  # Their jobs ran twice at once.
    doubled_commits: int = 0  # An old primary acknowledged them after a newer one had acknowledged others.
    has_recovered: bool = True  # After the repair, both stores and a primary accepted writes.
    lost_keys: int = 0  # This and the next are counted only after a recovery.
    lost_commits: int = 0
    demoted_s: float | None = None  # when the first primary stopped being one
    pause_s: float = 0  # the longest time without a commit, up to the recovery
    commits_wait: bool = False  # No node accepted commits when the operator came.
    store_waits: bool = False  # No node's store accepted writes when the operator came.
    advice: tuple[str, ...] = ()  # the commands that the status named while the store waited
    has_advice_helped: bool | None = None  # None if no command was run
    timeline: tuple[str, ...] = ()


def find_commands(status: str) -> tuple[str, ...]:
    """Return the commands that a status names, without those that only show something."""
    return tuple(dict.fromkeys(_COMMAND.findall(" ".join(status.split()))))


def choose_command(commands: Sequence[str], nodes_off: Collection[str]) -> str | None:
    """Return the first command that the operator can truthfully run: it confirms that a node is off, which it is."""
    truthful = {f"stonith_admin --confirm {node}" for node in nodes_off}
    return next((command for command in commands if command in truthful), None)


def list_failures(cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return the promises that quorate has broken. A cell without both outcomes fails too."""
    if ours is None:
        return ["not-run"]
    failures = {
        "two-holders": bool(ours.doubled_claims),
        "two-primaries": ours.doubled_commits > 0,
        "lost-keys": ours.lost_keys > 0,
        "lost-commits": ours.lost_commits > 0 and cell.mode == "sync",
        "no-recovery": not ours.has_recovered,
        "healthy-primary-demoted": (cell.side == "standby" or cell.fault == "hang")
        and _is_only_ours_demoted(ours, theirs),
        "stays-hung": cell.fault == "hang" and ours.store_waits,
        "no-advice": ours.store_waits and not ours.advice,
        "advice-fails": ours.has_advice_helped is False,
        "etcd-not-run": theirs is None,
    }
    return [name for name, is_present in failures.items() if is_present]


def list_prices(cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return what two nodes cost in this cell, and three etcd members do not."""
    if ours is None or theirs is None:
        return []
    prices = {
        "demoted-with-its-store": cell.side == "primary" and _is_only_ours_demoted(ours, theirs),
        "commits-wait-for-operator": ours.commits_wait and not theirs.commits_wait,
        "store-waits-for-operator": ours.store_waits and not theirs.store_waits,
    }
    return [name for name, is_present in prices.items() if is_present]


def format_outcome(outcome: Outcome) -> str:
    words = [
        "kept" if outcome.demoted_s is None else f"gone at {outcome.demoted_s:.0f} s",
        f"pause {outcome.pause_s:.0f} s{' (operator)' if outcome.commits_wait else ''}",
    ]
    if outcome.store_waits:
        effect = {True: ", which helps", False: ", in vain", None: ""}[outcome.has_advice_helped]
        words.append(f"store waits, names {' or '.join(outcome.advice) or 'no command'}{effect}")
    counts = {"lost keys": outcome.lost_keys, "lost commits": outcome.lost_commits}
    counts["commits of a second primary"] = outcome.doubled_commits
    words += [f"{count} {what}" for what, count in counts.items() if count]
    words += [f"{name} twice" for name in outcome.doubled_claims]
    return ", ".join(words if outcome.has_recovered else [*words, "no recovery"])


def _is_only_ours_demoted(ours: Outcome, theirs: Outcome | None) -> bool:
    return ours.demoted_s is not None and theirs is not None and theirs.demoted_s is None
