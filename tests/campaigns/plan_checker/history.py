"""Reads what the operation history of one resource on one node says about its state.

Source: Pacemaker Explained, "Status"; Pacemaker Administration, "Resource Agents", for the exit codes.
"""

from __future__ import annotations

import re

import msgspec

from quorate.model import return_codes as codes
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import numeric_attribute
from quorate.model.cib.status import effective_rc, expected_rc_of
from quorate.model.cib.status_marks import PENDING_ORIGIN, never_seen_mark
from quorate.model.dates.time import parse_interval_ms

from .resources import Resource
from .state import Role

_ROLE_BY_RC = {codes.OCF_OK: Role.STARTED, codes.OCF_PROMOTED: Role.PROMOTED, codes.OCF_NOT_RUNNING: None}
_ROLE_AFTER = {
    "start": Role.STARTED,
    "migrate_to": Role.STARTED,  # The source counts as active until it is stopped.
    "migrate_from": Role.STARTED,
    "promote": Role.PROMOTED,
    "demote": Role.STARTED,
    "stop": None,
}
_TRANSITION_KEY = re.compile(r"\d+:(?P<transition>\d+):\d+:(?P<dc>.+)")
_HARD_RCS = (codes.OCF_INVALID_PARAMETER, codes.OCF_UNIMPLEMENTED, codes.OCF_PERMISSION, codes.OCF_NOT_INSTALLED)


class Record(msgspec.Struct, frozen=True):
    """An `lrm_rsc_op`."""

    xml: Element
    operation: str
    interval_ms: int
    call: int
    time: int
    rc: int
    status: int

    @property
    def is_probe(self) -> bool:
        return self.operation == "monitor" and not self.interval_ms

    @property
    def is_pending(self) -> bool:
        return self.status == codes.OP_STATUS_PENDING

    @property
    def is_in_flight(self) -> bool:
        """Whether quorate has requested it. Pacemaker plans only when it waits for no operation any more."""
        return self.is_pending and self.xml.get("crm-debug-origin") == PENDING_ORIGIN

    def is_newer_than(self, other: Record) -> bool:
        """Compare records of different nodes: by their times, and within one second by the transitions of one DC."""
        own, others = (_TRANSITION_KEY.fullmatch(record.xml.get("transition-key", "")) for record in (self, other))
        if self.time == other.time and own and others and own["dc"] == others["dc"]:
            return int(own["transition"]) > int(others["transition"])
        return self.time > other.time

    @property
    def is_hard_error(self) -> bool:
        if self.interval_ms and self.rc == codes.OCF_UNIMPLEMENTED:
            return False
        return self.rc in _HARD_RCS or self.status == codes.OP_STATUS_NOT_INSTALLED

    @property
    def is_failure(self) -> bool:
        if self.status not in (codes.OP_STATUS_COMPLETE, codes.OP_STATUS_ERROR):
            return not self.is_pending
        expected_rc = expected_rc_of(self.xml.get("transition-key", ""))
        if self.operation != "monitor":
            return self.rc != codes.OCF_OK and not self.rc == expected_rc == codes.OCF_NOT_RUNNING
        return self.rc not in _ROLE_BY_RC if self.is_probe or expected_rc is None else self.rc != expected_rc


class Failure(msgspec.Struct, frozen=True):
    """A failed operation, and the configured reaction."""

    record: Record
    on_fail: str  # It is empty if the default applies.
    may_be_void: bool  # It may have expired, or says nothing about the resource.


class History(msgspec.Struct):
    """The state of an instance by its history."""

    xml: Element
    records: list[Record]  # The oldest comes first.
    role: Role | None = None
    is_known: bool = False  # An operation has a result, so no probe is needed.
    failure: Failure | None = None  # The failure that has not been recovered from.
    failures: list[Failure] = []  # All failures on record.
    pending: Record | None = None  # The operation without a result, unless it is recurring.
    last_change: Record | None = None  # The newest operation other than a recurring monitor.

    @property
    def is_in_doubt(self) -> bool:
        """Whether the agent has only failed since the node's boot (docs/decisions/0260-what-a-node-left-holds.md)."""
        return any(never_seen_mark(record.xml) is not None for record in self.records)

    @property
    def has_failed(self) -> bool:
        return self.failure is not None and not self.failure.may_be_void


def read_history(element: Element, resource: Resource | None, now: int) -> History:
    """Replay the records of an `lrm_resource`. `resource` is None if it is no longer configured."""
    records = [
        record
        for record in map(_read_record, element.iterchildren("lrm_rsc_op"))
        if record.status != codes.OP_STATUS_CANCELLED and record.operation in ("monitor", "asyncmon", *_ROLE_AFTER)
    ]
    # A record without a call ID is pending, or was written in place of a result that never came.
    newest_time = max((record.time for record in records), default=0)
    records.sort(
        key=lambda record: (
            record.call < 0 and (record.is_pending or record.time == newest_time),
            record.is_pending and record.call < 0,
            record.call,
            record.time,
        )
    )
    history = History(element, records)
    for record in records:
        if not record.interval_ms:
            history.last_change = record
            history.pending = record if record.is_pending else None
        if record.is_pending:
            _apply_pending(history, record)
        elif record.is_failure:
            _apply_failure(history, _read_failure(record, resource, now))
        else:
            _apply_success(history, record)
        history.is_known |= not record.is_pending
    return history


def may_have_expired(resource: Resource, failed_at: int, now: int) -> bool:
    timeout_ms = parse_interval_ms(resource.meta.get("failure-timeout"), 0) or 0
    return 0 < timeout_ms <= (now - failed_at) * 1000


def _read_record(element: Element) -> Record:
    return Record(
        element,
        element.get("operation", ""),
        numeric_attribute(element, "interval"),
        numeric_attribute(element, "call-id"),
        numeric_attribute(element, "last-rc-change"),
        effective_rc(numeric_attribute(element, "rc-code")),
        numeric_attribute(element, "op-status"),
    )


def _read_failure(record: Record, resource: Resource | None, now: int) -> Failure:
    if resource is None:
        return Failure(record, "", False)
    options = {} if resource.is_implicit else resource.definition.operation_meta(record.operation, record.interval_ms)
    may_be_void = may_have_expired(resource, record.time, now) or never_seen_mark(record.xml) is not None
    return Failure(record, options.get("on-fail", ""), may_be_void)


def _apply_pending(history: History, record: Record) -> None:
    """Infer the role from the operation, whose record has replaced that of the operation before."""
    if record.operation == "monitor":
        return
    history.is_known = True
    if not record.is_in_flight:
        history.role = Role.PROMOTED if record.operation in ("promote", "demote") else Role.STARTED
    elif record.operation in ("start", "migrate_from"):
        history.role = None
    else:
        history.role = Role.PROMOTED if record.operation == "demote" else Role.STARTED
    if record.operation in ("start", "promote"):
        history.failure = None


def _apply_success(history: History, record: Record) -> None:
    if record.operation in _ROLE_AFTER:
        history.role = None if record.rc == codes.OCF_NOT_RUNNING else _ROLE_AFTER[record.operation]
    elif record.is_probe or history.role is None or record.rc != codes.OCF_OK:
        history.role = _ROLE_BY_RC.get(record.rc, history.role)
    if history.failure is None:
        return
    if history.role is None or record.operation in ("start", "promote", "migrate_from"):
        history.failure = None
    else:  # The records of a recovery in between may have been overwritten.
        history.failure = msgspec.structs.replace(history.failure, may_be_void=True)


def _apply_failure(history: History, failure: Failure) -> None:
    record = failure.record
    history.failures.append(failure)
    if record.is_probe and record.rc in (codes.OCF_NOT_INSTALLED, codes.OCF_INVALID_PARAMETER):
        history.role = None  # What is not installed does not run.
        return
    if record.operation == "promote" or record.rc in (codes.OCF_PROMOTED, codes.OCF_FAILED_PROMOTED):
        history.role = Role.PROMOTED
    elif history.role is None or record.operation in ("demote", "stop"):
        history.role = Role.STARTED
    if failure.on_fail == "ignore":
        history.role = _ROLE_AFTER.get(record.operation, history.role)
    else:
        history.failure = failure
