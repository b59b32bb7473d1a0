"""What a node that is played knew at a moment, what it could do, and why: in words."""

from __future__ import annotations

import io
from collections.abc import Iterator, Sequence

from quorate.core import effects as fx
from quorate.core.events import Situation
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.words.reports import sentence
from quorate.tools import cli, overview
from quorate.tools.client import ANSWER_SECONDS, AnswerT
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation

from .player import Player, Step
from .times import clock

SAID_NS = 10 * SECOND  # so far back the node's own words are shown
SAID_MAX = 20
LOOKING = (
    "crm_mon", "crm_node", "crm_resource", "cibadmin", "crm_attribute", "crm_failcount", "crm_verify", "corosync-quorumtool",
    "corosync-cfgtool",
)  # fmt: skip
_RIGHTS = {
    "all": "may do nothing", "keep": "may not keep its services", "fence": "may not fence", "write": "may not change the configuration",
    "take-over": "may not take over services",
}  # fmt: skip
_REASONS = {
    "no-view": "it is in no group",
    "not-synced": "it has not agreed with the others on a state yet",
    "votes": "too few votes",
    "vetoed": "the engine has no quorum",
    "wait-for-all": "it has not seen all nodes since it started",
    "engine": "the others may have another engine, and it has not looked there yet",
    "files": "the files of the nodes differ in who votes",
    "epoch-not-durable": "not enough nodes have the state on their disks yet",
}
_ABOUT = {"unsettled": "services may still run on", "unheard": "no answer yet from the arbiter"}


class PlayedWire:
    """Any command asks a manager that is played. Nothing changes: it stands at its moment."""

    client = "quorate"
    user = "root"

    def __init__(self, player: Player) -> None:
        self._player = player
        self._serial = 0

    def new_key(self) -> str:
        return f"replay-{self.next_serial()}"

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def ask(self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = ANSWER_SECONDS) -> AnswerT:
        found = self._player.ask(request)
        if not isinstance(found, answer):
            raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "a recording can be looked at, not changed")
        return found

    def change(self, request: protocol.Request, request_key: str, *, timeout: float = ANSWER_SECONDS) -> protocol.Reply:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "a recording can be looked at, not changed")

    def close(self) -> None:
        return


def run(player: Player, words: Sequence[str]) -> tuple[int, str]:
    """A command such as crm_mon, as if it had been typed on the node at that moment: its exit code, and what it said."""
    if words[0] not in LOOKING or any(map(_acts, words)):
        raise CommandFailed(Exit.USAGE, f"{' '.join(words)!r} does not only look; these do: {', '.join(LOOKING)}")
    said = io.StringIO()
    wall = player.wall_ns / SECOND
    call = Invocation(
        name=words[0], args=list(words[1:]), out=said, err=said, user="root", wall=lambda: wall, wire=PlayedWire(player), asks_agents=False
    )
    return cli.execute(call), said.getvalue()


def _acts(word: str) -> bool:
    """An option, perhaps cut short, that runs agents on this machine or waits."""
    name = word[2:].partition("=")[0] if word.startswith("--") else ""
    return bool(name) and any(long.startswith(name) for long in cli.LONG_RUNNING)


def told(player: Player, steps: Sequence[Step]) -> Iterator[str]:
    """What the manager knew at this moment, in lines for people. `steps`: the last ones."""
    wire = PlayedWire(player)
    reply = wire.ask(protocol.StatusQuery(serial=wire.next_serial(), cib=False), protocol.StatusReply)
    yield from overview.describe(reply).splitlines()
    yield from ("", *_may_not(player.manager.situation))
    yield from _fencing(reply.fences)
    yield from ("", *run(player, ("crm_mon", "-1", "-r", "--include=none,resources"))[1].strip("\n").splitlines())
    said = list(_said(player, steps))
    if said:
        yield from ("", "What it said in the last seconds:", *said[-SAID_MAX:])


def _may_not(situation: Situation) -> Iterator[str]:
    for right, reason in situation.rights.why:
        kind, _, names = reason.partition(":")
        why = f"{_ABOUT[kind]} {names.replace(',', ', ')}" if kind in _ABOUT else _REASONS.get(reason, f"the arbiter objects: {reason}")
        yield f"It {_RIGHTS.get(right, right)}: {why}"


def _fencing(fences: Sequence[protocol.FenceRecord]) -> Iterator[str]:
    for each in fences:
        if each.state == "pending":
            yield f"Fencing: {each.action} of {each.target} by {each.executor or 'nobody yet'} is under way; cause: {each.cause}"


def _said(player: Player, steps: Sequence[Step]) -> Iterator[str]:
    for step in steps:
        for effect in step.effects:
            if isinstance(effect, fx.Report) and effect.severity != "debug" and step.wall_ns > player.wall_ns - SAID_NS:
                yield f"  {clock(step.wall_ns)} {effect.severity}: {sentence(effect.code, effect.fields)}"
