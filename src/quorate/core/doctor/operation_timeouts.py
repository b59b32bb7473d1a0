"""The findings of `quorate doctor` about timeouts that do not fit what the agents of this cluster really need.

A timeout is too short if the longest successful run took more than half of it, because a busy disk easily doubles that
time, or if no run has ever finished in time. It is far too long if it is a hundred times the longest run and long
enough for users to notice the outage, because the cluster waits that long when the agent hangs. A start or promotion
may have to repair a database, so it may take two hours. A monitor that timed out while its other runs were quick has
hung, so its timeout is not too short.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.quorum.stop_timeouts import STOP_MS_DEFAULT, operations_of
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.sentences import Sentence, say
from quorate.model.state.durations import ActionStats, Durations, key
from quorate.model.time import parse_interval_ms

from .facts import Facts
from .findings import CONFIGURATION, Finding, Severity
from .primitives import all_primitives, kind_of

SHORT, LONG = "timeout-short", "timeout-long"
CODES = (SHORT, LONG)
NON_RECURRING = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")
MARGIN = 2  # a timeout must be at least this multiple of the longest run
ADVISED = 3  # the advised timeout, as a multiple of the longest run
ABSURD = 100  # a timeout above this multiple of the longest run can be too long
RUNS_MIN = 5  # runs needed before a timeout is called too long; one run shows little
# By operation: a timeout up to this value is never called too long.
_LONG_MS = {"monitor": 10 * 60_000, "stop": 30 * 60_000, "demote": 30 * 60_000}
_LONG_MS_OTHERS = 2 * 3600_000
# Customary timeout values, to which the advice is rounded up.
_STEPS_S = (10, 20, 30, 40, 60, 90, 120, 180, 240, 300, 450, 600, 900, 1200, 1800, 2700, 3600)
SHORTENED_S_MIN = 60  # the lowest value to which a timeout is advised to be shortened
NAMED_MAX = 6


class TimeoutMismatch(msgspec.Struct, frozen=True, kw_only=True):
    """A timeout that does not fit what its operation really needs."""

    resource: str
    holder: str  # id of the resource or template that defines the timeout
    operation: str
    interval: str  # as written; "" for a non-recurring action
    may_ms: int  # the configured timeout
    took: ActionStats  # the measured durations
    is_short: bool
    advised_s: int  # a timeout that would fit

    @property
    def operation_path(self) -> str:
        """The operation's name in the form that the shell's `set` command takes."""
        return ".".join(filter(None, (self.holder, self.operation, self.interval)))

    @property
    def line(self) -> str:
        return f"crm configure set {self.operation_path}.timeout {self.advised_s}s"


def timeout_mismatches(cib: Cib, durations: Durations) -> list[TimeoutMismatch]:
    """Return the timeouts that do not fit, in the order of the configuration.

    Resources of one template share its timeouts, and the one that needs the longest decides.
    """
    measured = list(_measured_actions(cib, durations))
    sharing: dict[str, list[TimeoutMismatch]] = {}
    for mismatch in measured:
        sharing.setdefault(mismatch.operation_path, []).append(mismatch)
    return [
        msgspec.structs.replace(mismatch, advised_s=max(other.advised_s for other in sharing[mismatch.operation_path]))
        for mismatch in measured
        if mismatch.is_short
        or (
            mismatch.advised_s
            and not any(other.is_short or not other.advised_s for other in sharing[mismatch.operation_path])
        )
    ]


def _measured_actions(cib: Cib, durations: Durations) -> Iterator[TimeoutMismatch]:
    """Yield an entry for every action that was measured. `advised_s` is 0 if the timeout fits."""
    for primitive in all_primitives(cib) if durations else ():
        if kind_of(cib, primitive)[0] == "stonith":
            continue  # fence devices have their own options
        for holder, operation, interval, timeout_ms in _actions(cib, primitive):
            resource = primitive.get("id", "")
            took = durations.get(key(resource, operation, (parse_interval_ms(interval, 0) or 0) if interval else 0))
            if took is not None:
                advised_s = _advised_timeout_s(operation, timeout_ms, took)
                yield TimeoutMismatch(
                    resource=resource,
                    holder=holder,
                    operation=operation,
                    interval=interval,
                    may_ms=timeout_ms,
                    took=took,
                    is_short=advised_s * 1000 > timeout_ms,
                    advised_s=advised_s,
                )


def timeouts(facts: Facts) -> Iterator[Finding]:
    if facts.cib is None:
        return
    mismatches = list(timeout_mismatches(facts.cib, facts.took))
    if short := [mismatch for mismatch in mismatches if mismatch.is_short]:
        yield _finding(short, SHORT, Severity.WARNING)
    if long := [mismatch for mismatch in mismatches if not mismatch.is_short]:
        yield _finding(long, LONG, Severity.ADVICE)


def _finding(mismatches: list[TimeoutMismatch], code: str, severity: Severity) -> Finding:
    return Finding(
        code=code,
        severity=severity,
        what=_mismatch_message(mismatches),
        where=CONFIGURATION,
        remedy=say("doctor.fit-timeout"),
        lines=tuple(dict.fromkeys(mismatch.line for mismatch in mismatches))[:NAMED_MAX],
    )


def _mismatch_message(mismatches: list[TimeoutMismatch]) -> Sentence:
    """Return a message that names all the mismatches and gives the times of the worst."""
    names = tuple(f"{mismatch.operation} of {mismatch.resource}" for mismatch in mismatches)
    worst = max(
        mismatches,
        key=lambda mismatch: mismatch.took.longest_ms / mismatch.may_ms if mismatch.is_short else mismatch.may_ms,
    )
    operation, resource, timeout_ms, took_ms = worst.operation, worst.resource, worst.may_ms, worst.took.longest_ms
    if not worst.is_short:
        return say(
            "doctor.timeout-long",
            names=names,
            operation=operation,
            resource=resource,
            may_ms=timeout_ms,
            took_ms=took_ms,
        )
    if not took_ms:
        return say("doctor.timeout-never", names=names, operation=operation, resource=resource, may_ms=timeout_ms)
    return say(
        "doctor.timeout-short", names=names, operation=operation, resource=resource, may_ms=timeout_ms, took_ms=took_ms
    )


def _advised_timeout_s(operation: str, timeout_ms: int, took: ActionStats) -> int:
    """Return the advised timeout in seconds, or 0 if the configured one fits."""
    if took.longest_ms * MARGIN > timeout_ms:
        return _round_up_s(took.longest_ms * ADVISED)
    if not took.runs and took.cut_off and took.cut_off_ms >= timeout_ms:
        return _round_up_s(timeout_ms * ADVISED)
    floor = _LONG_MS.get(operation, _LONG_MS_OTHERS)
    if took.runs >= RUNS_MIN and not took.cut_off and timeout_ms > floor and timeout_ms > took.longest_ms * ABSURD:
        return max(SHORTENED_S_MIN, _round_up_s(min(floor, took.longest_ms * ABSURD)))
    return 0


def _round_up_s(ms: int) -> int:
    """Return the time in seconds, rounded up to a customary timeout value."""
    return next((seconds for seconds in _STEPS_S if seconds * 1000 >= ms), -(-ms // 3600_000) * 3600)


def _actions(cib: Cib, primitive: Element) -> Iterator[tuple[str, str, str, int]]:
    """Yield (id of the defining element, operation, interval as written, timeout in ms) for each action of the
    primitive.
    """
    default_ms = default_timeout_ms(cib)
    operations = [operation for operation in operations_of(cib, primitive) if operation.get("name")]
    for name in NON_RECURRING:
        own = next((operation for operation in operations if operation.get("name") == name), None)
        yield _holder(own, primitive), name, "", timeout_of(own, default_ms)
    seen: set[int] = set()  # the primitive's own operation comes first and overrides its template's
    for operation in operations:
        interval = operation.get("interval") or ""
        every_ms = (parse_interval_ms(interval, 0) or 0) if operation.get("name") == "monitor" else 0
        if every_ms > 0 and every_ms not in seen:
            seen.add(every_ms)
            yield _holder(operation, primitive), "monitor", interval, timeout_of(operation, default_ms)


def _holder(operation: Element | None, primitive: Element) -> str:
    """Return the id of the primitive or template that defines the operation. An undefined operation would be added to
    the primitive.
    """
    element = primitive if operation is None else next(operation.iterancestors("primitive", "template"), primitive)
    return element.get("id", "")


def default_timeout_ms(cib: Cib) -> int:
    """Return the timeout of actions that do not define their own."""
    defaults = cib.section("op_defaults")
    sets = ordered_sets(defaults, "meta_attributes") if defaults is not None else []
    return parse_interval_ms(pair_value(sets, "timeout"), STOP_MS_DEFAULT) or STOP_MS_DEFAULT


def timeout_of(operation: Element | None, default_ms: int) -> int:
    if operation is None:
        return default_ms
    own = operation.get("timeout") or pair_value(ordered_sets(operation, "meta_attributes"), "timeout")
    return parse_interval_ms(own, default_ms) or default_ms
