"""Compares what was seen under the two programs, and decides whether the import has announced each difference."""

from __future__ import annotations

import enum
import re
from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

GRACE_S = 20  # quorate gets this much more time to agree, because `make soak ONLY=parity` is the judge of speed.


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    """What a node has at the end of a step, and what happened on it during that step."""

    addresses: tuple[str, ...] = ()
    routes: tuple[str, ...] = ()
    calls: tuple[str, ...] = ()
    removals: tuple[str, ...] = ()


class Run(msgspec.Struct, kw_only=True):
    """The result of one case under one program."""

    steps: dict[str, dict[str, Observation]] = {}  # These are keyed by step, and then by node.
    late_s: dict[str, int] = {}  # quorate agreed with keepalived only this long after the step's time.
    output: list[str] = []  # The commands of the import printed this.
    refusal: str = ""
    is_forced: bool = False


class Listing(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A reader's finding that a sentence of the import announces the differences that match a regular expression."""

    quote: str
    differences: str


class Verdict(enum.Enum):
    SAME = "same"
    LISTED = "listed"
    SILENT = "silent"
    REFUSED = "refused"
    UNPLAYED = "unplayed"
    ERROR = "error"


def compare_step(expected: dict[str, Observation], actual: dict[str, Observation]) -> Iterator[str]:
    """Yield the differences in one step. An address that only keepalived removes for a moment is not one."""
    for node, theirs in expected.items():
        ours = actual[node]
        for aspect, differs in (
            ("addresses", sorted(theirs.addresses) != sorted(ours.addresses)),
            ("routes", sorted(theirs.routes) != sorted(ours.routes)),
            ("calls", sorted(theirs.calls, key=_receiver_of) != sorted(ours.calls, key=_receiver_of)),
            ("removals", bool(Counter(ours.removals) - Counter(theirs.removals))),
        ):
            if differs:
                before, after = ("; ".join(getattr(side, aspect)) for side in (theirs, ours))
                yield f"{aspect} of {node}: keepalived [{before}], quorate [{after}]"


def is_behind(expected: dict[str, Observation], actual: dict[str, Observation]) -> bool:
    """Return whether a step has a difference that more time could remove."""
    return any(
        _ips_of(theirs) != _ips_of(actual[node])
        or len(theirs.routes) != len(actual[node].routes)
        or len(theirs.calls) > len(actual[node].calls)
        for node, theirs in expected.items()
    )


def judge_run(reference: Run, run: Run, listings: Sequence[Listing]) -> tuple[Verdict, list[str]]:
    """Return the verdict on quorate's run, and a line for each reason."""
    if run.refusal:
        return Verdict.REFUSED, [run.refusal]
    if not run.steps:
        return Verdict.UNPLAYED, []
    output = " ".join(" ".join(run.output).split())
    patterns = [listing.differences for listing in listings if listing.quote in output]
    differences = [
        f"{step}: {difference}"
        for step, expected in reference.steps.items()
        for difference in compare_step(expected, run.steps[step])
    ]
    silent_differences = [text for text in differences if not any(re.match(pattern, text) for pattern in patterns)]
    lines = [f"{'SILENT' if text in silent_differences else 'listed'} {text}" for text in differences]
    lines += [f"late   {step}: by {seconds} s" for step, seconds in run.late_s.items()]
    return Verdict.SILENT if silent_differences else Verdict.LISTED if differences else Verdict.SAME, lines


def _ips_of(observation: Observation) -> set[str]:
    return {address.partition("/")[0] for address in observation.addresses}


def _receiver_of(call: str) -> list[str]:
    """Return the script and the instance of a call. The order matters only among calls that share both."""
    return [call.partition("(")[0], *re.findall(r"\b(?:INSTANCE|GROUP),[^,]*", call)]
