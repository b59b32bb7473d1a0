"""Helpers for tests of service watching, shared by test_watching.py and other test files."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable

from quorate.core import events as ev
from quorate.core.effects import RunAgent
from quorate.host.agents import AgentRunner
from tests.waiting import async_until

from .conftest import AgentRig, agent

ALONE = "case $1 in start) setsid sleep 600 & echo $! >above; until grep -qx sleep /proc/$!/comm; do sleep 0.01; done;; esac"


class Node:
    """An `AgentRunner` on an event loop that keeps running between actions."""

    def __init__(self, rig: AgentRig) -> None:
        self.answers: list[ev.AgentExited] = []
        self.news: list[ev.ServiceStopHint] = []
        self.root = rig.root
        self.runner = AgentRunner(asyncio.get_running_loop(), self._hear, rig.settings)
        self.runner.prepare()

    def _hear(self, event: ev.AgentExited | ev.MetadataLoaded | ev.ServiceStopHint) -> None:
        if isinstance(event, ev.AgentExited):
            self.answers.append(event)
        elif isinstance(event, ev.ServiceStopHint) and event.subject_kind == "service":
            self.news.append(event)

    async def does(self, effect: RunAgent) -> ev.AgentExited:
        self.answers.clear()
        self.runner.perform(effect)
        return (await async_until(lambda: self.answers))[0]

    async def starts(self) -> None:
        assert (await self.does(agent("start"))).rc == 0
        await async_until(lambda: self.runner.services.is_watched("r"))

    def kill(self, name: str) -> None:
        os.kill(int((self.root / name).read_text()), signal.SIGKILL)


def on_node(rig: AgentRig, act: Callable[[Node], object]) -> None:
    async def main() -> None:
        node = Node(rig)
        try:
            await act(node)  # type: ignore[misc]
        finally:
            node.runner.close()  # Otherwise a later test also fails, when the open sockets are collected.

    asyncio.run(main())
