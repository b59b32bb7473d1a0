"""Replays the recorded inputs of a node's main cluster daemon (the *manager*), for `quorate replay`.

The manager is a deterministic state machine. It takes events and returns *effects*, such as "run this agent". A
recording is split into files (*segments*), and each starts with a checkpoint of the manager's state. The player
restores that checkpoint and feeds the manager the segment's events.

The replay uses the manager of this release, which may differ from the release that made the recording. It then runs
by today's rules, and the player supplies the answers to disk writes that the recording does not know.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.recording import moments
from quorate.core.recording.old_members import HelloMigration
from quorate.core.recording.reading import CheckpointError
from quorate.core.recording.restoring import restore_manager
from quorate.model.messages import protocol
from quorate.model.state.recording import RecordingError, decode_recording

from .sources import RecordingSegment

REPLAY_CLIENT = -1  # the client id for requests to a replayed manager
_ANSWERED_WRITES = (fx.SaveState, fx.AppendJournal, fx.SavePromisedEpoch, fx.SaveSelfFencePromises)


class ReplayedEvent(msgspec.Struct, frozen=True):
    """One event, with the effects that it has in the replay. `wall_ns` is when it happened, by the node's clock."""

    wall_ns: int
    event: ev.Outer
    effects: list[fx.Effect]


class SegmentPlayer:
    """Replays a recording segment through a manager."""

    def __init__(self, segment: RecordingSegment) -> None:
        """Restore the manager from the file's checkpoint. Raises CheckpointError."""
        self.segment = segment
        # the manager's state is always that after the last replayed event
        self.manager: Manager = restore_manager(segment.header.checkpoint)
        self._hellos = HelloMigration(self.manager, segment.header.oldest_rules)
        self.now = segment.header.boottime_ns
        # The number of replayed events, and how many of them had effects that differ from the recorded ones.
        self.event_count = self.differing_event_count = 0
        self.problem = ""  # why the replay cannot continue; "" if it reached the end of the file

    @property
    def wall_ns(self) -> int:
        return self._wall_ns(self.now)

    @property
    def is_between_views(self) -> bool:
        """Return whether a membership change is in progress, during which the manager defers status queries."""
        return self.manager.requests.queries.defers_status

    def _wall_ns(self, at: int) -> int:
        return self.segment.header.wall_ns + at - self.segment.header.boottime_ns

    def replay_events(self, until_ns: int | None = None) -> Iterator[ReplayedEvent]:
        """Replay all events up to `until_ns` by the node's clock, and yield each."""
        try:
            for recorded_event in self._recorded_events():
                if until_ns is not None and self._wall_ns(recorded_event.at) > until_ns:
                    return
                # an earlier release recorded a kind of event that no longer exists
                if moments.is_retired(recorded_event):
                    self.event_count += 1
                    self.differing_event_count += 1
                    continue
                event = moments.unpack_event(recorded_event)
                effects = self.manager.handle(self._hellos.migrate(event), recorded_event.at)
                self.now = recorded_event.at
                self.event_count += 1
                if moments.digest_effects(effects) != recorded_event.effects_digest:
                    self.differing_event_count += 1
                    effects = self._finish_writes(effects)
                yield ReplayedEvent(self.wall_ns, event, effects)
        except (RecordingError, moments.RecordedEventError) as error:
            self.problem = f"{self.segment.name} can only be read up to here: {error}"
        except Exception as error:  # the state comes from another release or an untrusted source
            reason = f"{type(error).__name__}: {str(error)[:200]}"
            self.problem = f"this release cannot replay {self.segment.name} from here on ({reason}): use the one that has recorded it"

    def _finish_writes(self, effects: list[fx.Effect]) -> list[fx.Effect]:
        """Let the disk writes among these effects succeed at once, and return the effects with all that follow.

        The recorded manager decided otherwise, so it may have made no such write, or one with another key. Without an
        answer, the replay would show a stalled disk. A recorded error still arrives.
        """
        all_effects = list(effects)
        for effect in all_effects:  # The list grows meanwhile.
            if isinstance(effect, _ANSWERED_WRITES):
                all_effects += self.manager.handle(ev.SaveFinished(key=effect.key), self.now)
        return all_effects

    def _recorded_events(self) -> Iterator[moments.RecordedEvent]:
        _, frames = decode_recording(self.segment.data)
        for frame in frames:
            yield from moments.decode_events(frame)

    def ask(self, request: protocol.Request) -> protocol.Answer | None:
        """Return the answer to a request at this moment, or None if the manager could answer only after time has
        passed.

        A live manager defers a status query until a membership change is complete. Time stands still in a replay, so
        such a query is answered at once here.
        """
        event = ev.Asked(client=REPLAY_CLIENT, uid=0, user="root", request=request)
        if isinstance(request, protocol.StatusQuery) and self.is_between_views:
            return self.manager.requests.queries.answer_status(event, request, self.now).answer
        for effect in self.manager.handle(event, self.now):
            if isinstance(effect, fx.AnswerClient) and effect.client == REPLAY_CLIENT:
                return effect.answer
        return None


__all__ = ["CheckpointError", "SegmentPlayer", "ReplayedEvent"]
