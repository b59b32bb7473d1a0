"""The `history` level of the crm shell: a timeline of events on all nodes, and the scheduler's past transitions.

The timeline is built from replicated data: the operations in the CIB's status section and the fencing history. It
reaches back only as far as they do (the last operation of each kind on each node). Transitions come from the scheduler
inputs saved on this node, so they are found on the node that was the DC.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Iterator

import msgspec

from quorate.base.locations import config_file
from quorate.model.cib import Cib
from quorate.model.cib.copies import copies
from quorate.model.messages import protocol
from quorate.model.patterns import lazy_pattern
from quorate.model.state.fencings import MANUAL
from quorate.model.time import in_calendar

from ...client import raw_settings
from ...failure import CommandFailed, Exit
from .. import completions
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

STATE_DEFAULT = "/var/lib/quorate"
_INPUT = lazy_pattern(r"^pe-input-(\d+)\.(?:bz2|xml)$")
_WORDS = {"0": "ok", "7": "not running", "8": "promoted", "193": "no result yet"}
SHOWN_DEFAULT = 20  # Number of transitions that `history transitions` lists by default.


class Happening(msgspec.Struct, frozen=True, order=True):
    """One event of the timeline."""

    at: int  # Wall-clock time in seconds, by the clock of the node on which the event happened.
    node: str
    what: str
    resource: str = ""

    def line(self) -> str:
        when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(in_calendar(self.at)))
        return f"{when}  {self.node:<12} {self.what}"


def operations(cib: Cib) -> Iterator[Happening]:
    """Yield an event for each operation in the CIB's status section."""
    for state in cib.root.iterfind("status/node_state"):
        for resource in state.iterfind("lrm/lrm_resources/lrm_resource"):
            for op in resource.iterfind("lrm_rsc_op"):
                at = op.get("last-rc-change") or ""
                if not at.isdecimal() or at == "0":
                    continue
                task, code, name = op.get("operation") or "", op.get("rc-code") or "", resource.get("id") or ""
                interval = op.get("interval") or "0"
                every = "" if interval == "0" else f" every {interval} ms"
                expected = (op.get("transition-key") or "").split(":")
                wanted = expected[2] if len(expected) > 3 else "0"
                mark = "" if code == wanted else "  UNEXPECTED"
                reason = f" ({op.get('exit-reason')})" if op.get("exit-reason") else ""
                said = _WORDS.get(code, f"failed with {code}")
                yield Happening(
                    int(at), state.get("uname") or "", f"{task} of {name}{every}: {said}{reason}{mark}", name
                )


def _fencing(session: Session) -> Iterator[Happening]:
    if not session.live:
        return
    for record in session.backend.status(cib=False).fences:
        who = record.executor or "nobody yet"
        why = f" ({record.reason})" if record.reason else ""
        cause = f"; cause: {record.cause}" if record.cause else ""
        what = f"{record.action} of {record.target} by {who} for {record.client}: {record.state}{why}{cause}"
        yield Happening(record.ended_at or record.began_at, record.target, what, record.target)


def _copies(cib: Cib) -> Iterator[Happening]:
    """Yield an event for each time that a resource was found running on several nodes at once."""
    for found in copies(cib.root):
        what = f"{found.resource} WAS FOUND RUNNING on {' and '.join(found.nodes)} at once"
        yield Happening(found.at, found.holders[0], what, found.resource)


def _timeline(session: Session, words: list[str]) -> int:
    cib = session.cib()
    nodes = [each.get("uname") or "" for each in cib.configuration.iterfind("nodes/node")]
    found = sorted([*operations(cib), *_fencing(session), *_copies(cib)])
    known = {*nodes, *(each.resource for each in found), *completions.resources(session, [])}
    for word in words:
        if word not in known:
            raise LanguageError(f"{word} is neither a node nor a resource{did_you_mean(word, sorted(known))}")
    for each in found:
        if not words or each.node in words or each.resource in words:
            session.tell(each.line())
    return 0


# These agents send gratuitous ARP at the end of their start.
ADDRESS_AGENTS = frozenset({"IPaddr", "IPaddr2", "IPv6addr", "SharedAddress"})
# A start on another node within this time after the fencing completed counts as part of the failover.
TAKEOVER_S = 120


def _takeovers(session: Session, words: list[str]) -> int:
    """Print each successful fencing and the resource starts that followed it.

    The replicated data has a resolution of one second. The DC's log has the milliseconds.
    """
    if len(words) > 1:
        raise session.usage("history takeovers [NODE]")
    if not session.live:
        return session.error("a file knows nothing of fencing; ask a live cluster")
    records = session.backend.status(cib=False).fences
    told = [r for r in records if r.state == "success" and r.action != "on" and (not words or r.target == words[0])]
    if not told:
        session.info("nothing was taken over" + (f" from {words[0]}" if words else ""))
    starts = list(_starts(session.cib()))
    for record in told:
        for line in takeover_lines(record, starts):
            session.tell(line)
    return 0


def _starts(cib: Cib) -> Iterator[tuple[int, str, str, bool]]:
    """Yield (time, resource, node, whether it announces an IP address) for each successful start or promotion."""
    for state in cib.root.iterfind("status/node_state"):
        for resource in state.iterfind("lrm/lrm_resources/lrm_resource"):
            for op in resource.iterfind("lrm_rsc_op"):
                at = op.get("last-rc-change") or ""
                if op.get("operation") in ("start", "promote") and op.get("rc-code") == "0" and at.isdecimal():
                    address = resource.get("type") in ADDRESS_AGENTS and op.get("operation") == "start"
                    yield int(at), resource.get("id") or "", state.get("uname") or "", address


def takeover_lines(record: protocol.FenceRecord, starts: Iterable[tuple[int, str, str, bool]]) -> list[str]:
    """Return one line for each step of a failover, in order. Steps that did not happen are left out."""
    began, ended = record.began_at, record.ended_at
    following = sorted(each for each in starts if ended <= each[0] <= ended + TAKEOVER_S and each[2] != record.target)
    by = f"device {record.device}" if record.device != MANUAL else f"confirmed by hand: {record.reason}"
    lines = [
        Happening(began, record.target, f"lost or condemned: {record.cause}").line(),
        Happening(began, record.target, f"+{0:>3} s  {record.action} asked of {record.executor or 'nobody'}").line(),
        Happening(
            ended, record.target, f"+{ended - began:>3} s  the power is off ({by}); no access from here on"
        ).line(),
    ]
    for at, resource, node, address in following:
        lines.append(Happening(at, node, f"+{at - began:>3} s  {resource} started").line())
        if address:
            lines.append(Happening(at, node, f"+{at - began:>3} s  neighbours told of {resource} (ARP)").line())
    return lines


def _failures(session: Session, words: list[str]) -> int:
    return session.run("crm_mon", "-1", "-f", "--include=none,failures,failcounts,fencing")


def _directory(session: Session) -> str:
    """Return the directory in which this node saves the scheduler's inputs."""
    path = config_file(session.call.environ)
    try:
        state = raw_settings(path).get("state_dir") or STATE_DEFAULT
    except FileNotFoundError:
        state = STATE_DEFAULT
    except ValueError as error:
        raise CommandFailed(Exit.CONFIG, f"{path}: {error}") from None
    return os.path.join(str(state), "pengine")


def _inputs(session: Session) -> dict[int, str]:
    """Return the paths of the saved scheduler inputs by their number, oldest first."""
    directory = _directory(session)
    try:
        names = os.listdir(directory)
    except FileNotFoundError:
        names = []
    found = {int(match[1]): os.path.join(directory, name) for name in names if (match := _INPUT.match(name))}
    return dict(sorted(found.items(), key=lambda each: (os.stat(each[1]).st_mtime_ns, each[0])))


def _transitions(session: Session, words: list[str]) -> int:
    if len(words) > 1 or (words and not words[0].isdecimal()):
        raise session.usage("history transitions [HOW-MANY]")
    found = _inputs(session)
    if not found:
        session.info("this node has kept no inputs of the scheduler; the DC has them")
    for number, path in list(found.items())[-(int(words[0]) if words else SHOWN_DEFAULT) :]:
        when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(os.stat(path).st_mtime))
        session.say(f"{number:>6}  {when}  {path}")
    return 0


def _input(session: Session, word: str) -> str:
    found = _inputs(session)
    if not word.isdecimal() or int(word) not in found:
        raise LanguageError(f"this node has no transition {word}", remedy="`history transitions` lists those it has")
    return found[int(word)]


def _transition(session: Session, words: list[str]) -> int:
    if len(words) > 1:
        raise session.usage("history transition [NUMBER]")
    found = _inputs(session)
    if not words and not found:
        return session.error("this node has kept no inputs of the scheduler; the DC has them")
    path = _input(session, words[0]) if words else list(found.values())[-1]
    return session.run("crm_simulate", "-S", "-x", path)


def _diff(session: Session, words: list[str]) -> int:
    if len(words) != 2:
        raise session.usage("history diff NUMBER NUMBER")
    old, new = (_input(session, word) for word in words)
    code, text, said = session.output_of("crm_diff", "--original", old, "--new", new)
    session.call.out.write(text)
    if code not in (0, 1):
        return session.error(said.strip() or f"crm_diff ended with {code}")
    if not text.strip():
        session.info("both are the same")
    return 0


def _numbers(session: Session, words: list[str]) -> Iterable[str]:
    return [str(number) for number in _inputs(session)]


def _both(session: Session, words: list[str]) -> Iterable[str]:
    return [*completions.nodes(session, words), *completions.resources(session, words)]


LEVEL = Level(
    name="history",
    summary="What happened on all nodes, and what was decided",
    commands=(
        Command(
            name="timeline",
            usage="[NODE|RESOURCE ...]",
            summary="Operations and fencing of all nodes in order of time",
            example="history timeline vip",
            run=_timeline,
            complete=_both,
            aliases=("events",),
            details="Made of the replicated status: the last operation of each kind on each node, and the fencing history.",
        ),
        Command(
            name="takeovers",
            usage="[NODE]",
            summary="Each takeover step by step: lost, reset, power off, started, neighbours told",
            example="history takeovers",
            run=_takeovers,
            complete=completions.nodes,
            details="To the second; the DC's log has one line for each (`Takeover from NODE`) with milliseconds.",
        ),
        Command(
            name="failures",
            summary="Failed operations and fencing, with counts",
            example="history failures",
            run=_failures,
        ),
        Command(
            name="transitions",
            usage="[HOW-MANY]",
            summary="What this node has decided, the newest last",
            example="history transitions 5",
            run=_transitions,
            aliases=("peinputs",),
        ),
        Command(
            name="transition",
            usage="[NUMBER]",
            summary="A decision again: what was to be done, and why",
            run=_transition,
            example="history transition 12",
            complete=_numbers,
        ),
        Command(
            name="diff",
            usage="NUMBER NUMBER",
            summary="The difference between what two decisions were made of",
            example="history diff 11 12",
            run=_diff,
            complete=_numbers,
        ),
    ),
)
