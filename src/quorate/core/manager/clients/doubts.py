"""Words of people that a living node contradicts: that it is off, that its services may be taken over, that it is no member any more, or
that another machine, or another name, takes its place.

Decided here: that such a word is refused, unless it is forced. It waits for a moment before: whoever has just cut the power need not say it
twice, and signs of life are looked at again meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import settled_by
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.settings import SettingsChange
from quorate.model.sentences import Sentence, say

from ..cluster import KnownCluster
from ..settings import AgreedSettings
from ..signs import Signs

MOMENT_NS = 6 * SECOND  # two looks of `host/manager/absent_nodes`, and their way through the log
HELD_MAX = 100  # for one more, the oldest is refused


class _Held(msgspec.Struct, frozen=True):
    event: ev.Asked
    until: int


class Doubts:
    def __init__(self, cluster: KnownCluster, signs: Signs, settings: AgreedSettings) -> None:
        self._cluster = cluster
        self._signs = signs
        self._settings = settings
        self._held: list[_Held] = []

    def __len__(self) -> int:
        return len(self._held)

    def holds(self, event: ev.Asked, now: int) -> bool:
        """Whether this request waits now; `due` gives it back."""
        if self.objection(event) is None:
            return False
        self._held.append(_Held(event, now + MOMENT_NS))
        return True

    def client_gone(self, client: int) -> None:
        self._held = [each for each in self._held if each.event.client != client]

    def due(self, now: int) -> Iterator[tuple[ev.Asked, Sentence | None]]:
        """What has waited, each with what is against it; None: it may go on."""
        held, self._held = self._held, []
        for left, each in zip(range(len(held), 0, -1), held, strict=True):
            objection = self.objection(each.event)
            if objection is None or now >= each.until or left > HELD_MAX:
                yield each.event, objection
            else:
                self._held.append(each)

    def objection(self, event: ev.Asked) -> Sentence | None:
        match event.request:
            case protocol.FenceConfirmed(forced=False, target=name):
                return self._said("refusals.alive-not-off", name)
            case protocol.TakeoverAsked(forced=False, word="now", node=name):
                return self._said("refusals.alive-no-takeover", name)
            case protocol.NodeRemove(forced=False, node=name):
                return self._of_removal(name)
            case SettingsChange(force=False) as change if (agreed := self._settings.agreed) is not None:
                staying = {node.id for node in change.next.nodes}
                names = {node.name for node in change.next.nodes} - {change.replaces}
                found = (
                    self._of_removal(node.name) if node.id not in staying else self._of_change(node.name)
                    for node in agreed.nodes
                    if node.id not in staying or node.name not in names
                )
                return next((each for each in found if each is not None), None)
        return None

    def _of_removal(self, name: str) -> Sentence | None:
        """No force removes a node whose services may run."""
        return self._said(
            "refusals.alive-no-removal" if self._has_stopped(name) else "refusals.alive-fence-first", name
        )

    def _of_change(self, name: str) -> Sentence | None:
        """The objection to replacing or renaming a node that is alive, or None. What was there would count as gone, as after a removal."""
        return self._said(
            "answers.alive-unless-forced" if self._has_stopped(name) else "answers.alive-unless-fenced", name
        )

    def _has_stopped(self, name: str) -> bool:
        return settled_by(self._cluster.state.presence(name)) is not None

    def _said(self, code: str, name: str) -> Sentence | None:
        sign = self._signs.of(name)
        return None if sign is None else say(code, node=name, sign=sign.said, remedy=sign.remedy)
