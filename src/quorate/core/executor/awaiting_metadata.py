"""Results that wait for their agent's metadata, which says what of the parameters the log must know."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.entries import ActionRequest, ActionResult
from quorate.model.ids import SECOND

from . import results
from .results import ParameterFacts, read_facts

FACTS_MAX = 512
METADATA_WAIT_NS = 5 * SECOND  # a result does not wait longer for its agent's metadata
METADATA_RETRY_NS = 60 * SECOND
METADATA_TIMER = "executor-metadata:"


class AwaitingMetadata:
    """`log` takes a result as soon as it is whole."""

    def __init__(self, log: Callable[[ActionResult], None], out: fx.Effects) -> None:
        self._log = log
        self._out = out
        self._facts: OrderedDict[str, ParameterFacts] = OrderedDict()
        self._loading: dict[str, int] = {}  # agents whose metadata is on its way: since when
        self._lacking: dict[str, int] = {}  # agents whose metadata was not to be had: since when
        self._waiting: dict[str, list[results.EndedAction]] = {}  # by agent

    def keys(self) -> Iterator[str]:
        """Transition keys of what waits."""
        return (ended.request.key for waiting in self._waiting.values() for ended in waiting)

    def want(self, request: ActionRequest, now: int) -> None:
        """The metadata of the agent that this needs."""
        agent = results.agent_name(request)
        if request.agent_class not in ("ocf", "stonith") or agent in self._facts:
            return
        last = max(self._loading.get(agent, now - METADATA_RETRY_NS), self._lacking.get(agent, now - METADATA_RETRY_NS))
        if now - last >= METADATA_RETRY_NS:
            self._loading[agent] = now
            self._out.append(fx.LoadMetadata(agent=agent))

    def add(self, ended: results.EndedAction, now: int) -> None:
        """The result goes into the log, at once or when the agent's metadata is here."""
        agent = results.agent_name(ended.request)
        since = self._loading.get(agent) if results.needs_metadata(ended.request) else None
        if since is None or now - since >= METADATA_WAIT_NS:
            self._log(results.action_result(ended, self._facts.get(agent)))
            return
        if agent not in self._waiting:
            self._waiting[agent] = []
            self._out.set_timer(METADATA_TIMER + agent, since + METADATA_WAIT_NS)
        self._waiting[agent].append(ended)

    def loaded(self, event: ev.MetadataLoaded) -> None:
        facts = read_facts(event.xml) if event.xml is not None else None
        since = self._loading.pop(event.agent, None)
        if facts is not None:
            self._facts[event.agent] = facts
            self._lacking.pop(event.agent, None)
            if len(self._facts) > FACTS_MAX:
                self._facts.popitem(last=False)
        elif since is not None:
            self._lacking[event.agent] = since
            self._out.report("warning", "no-metadata", agent=event.agent, error=event.error or "it is not valid XML")
        self.release(event.agent)

    def release(self, agent: str) -> None:
        """Log the results that have waited for this agent's metadata, with what the metadata says, or without it."""
        waiting = self._waiting.pop(agent, None)
        if waiting is None:
            return
        self._out.cancel_timer(METADATA_TIMER + agent)
        for ended in waiting:
            self._log(results.action_result(ended, self._facts.get(agent)))
