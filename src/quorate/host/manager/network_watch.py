"""Runs the parts of the manager that watch the heartbeat networks, and replaces them when links or nodes change."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from quorate.core import events
from quorate.model import settings
from quorate.model.engine import group

from .absent_nodes import AbsentNodeWatch
from .icmp_refusals import IcmpRefusalListener
from .link_watch import LinkDiagnoser
from .nic_watch import NicWatch


class NetworkWatch:
    """Diagnoses failed links, probes absent nodes, reports the NICs, and listens for ICMP refusals of heartbeats."""

    def __init__(
        self,
        local_settings: settings.Settings,
        post: Callable[[events.Event], None],
        report: Callable[[str, str, dict[str, str]], None],
        on_refusal: Callable[[group.EngineEvent], None],
    ) -> None:
        self._post = post
        self._report = report
        self._on_refusal = on_refusal
        self._nic_watch = NicWatch(local_settings, post, report)  # It outlives the settings, with its memory.
        self._create_parts(local_settings)

    def start(self) -> str:
        """Start watching. Return why ICMP refusals cannot be heard, or ""."""
        self._link_diagnoser.start()
        self._absent_node_watch.start()
        self._nic_watch.start()
        return self._icmp_refusals.start()

    def on_event(self, event: group.EngineEvent) -> None:
        self._link_diagnoser.on_event(event)
        self._absent_node_watch.on_event(event)
        self._nic_watch.on_event(event)

    def restart(
        self, local_settings: settings.Settings, close_in_background: Callable[[Coroutine[Any, Any, None]], None]
    ) -> None:
        """Watch the links and nodes of new settings."""
        self._nic_watch.reader.apply_settings(local_settings)
        previous_watch = self._absent_node_watch
        close_in_background(self._link_diagnoser.close())
        close_in_background(previous_watch.close())
        self._icmp_refusals.close()
        self._create_parts(local_settings)
        self._link_diagnoser.start()
        self._absent_node_watch.start(previous_watch)
        self._icmp_refusals.start()

    async def close(self) -> None:
        await self._link_diagnoser.close()
        await self._absent_node_watch.close()
        await self._nic_watch.close()
        self._icmp_refusals.close()

    def _create_parts(self, local_settings: settings.Settings) -> None:
        self._link_diagnoser = LinkDiagnoser(local_settings, self._report)
        self._absent_node_watch = AbsentNodeWatch(local_settings, self._post)
        self._icmp_refusals = IcmpRefusalListener(local_settings, self._on_refusal)
