"""The web console's route GET /metrics, for Prometheus.

It always responds with whatever is available. A manager that is down, or a collector that fails, is reported as a
metric and not as an HTTP error.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
from collections.abc import Awaitable
from pathlib import Path
from typing import TypeVar

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from quorate.base.drbd import drbd8_resources
from quorate.host import clock, places
from quorate.host.metrics_text import METRICS_CONTENT_TYPE
from quorate.model.dates.zones import LocalTime
from quorate.model.ids import SECOND
from quorate.model.settings import Settings, SettingsError
from quorate.model.storage.drbd import DrbdState, parse_resources

from ..cluster import Cluster, RequestRefused
from .page import MetricInputs, format_durations, format_metrics

CACHE_NS = SECOND  # How long one page is served to all scrapers.
# Prometheus usually waits ten seconds, and a hung manager must be reported within that time.
MANAGER_TIMEOUT_SECONDS = 5.0
_RULE_TIME_RESOLUTION_SECONDS = 60  # The resolution with which date-based rules are evaluated.

T = TypeVar("T")


def routes(cluster: Cluster, settings: Settings) -> list[BaseRoute]:
    """Return the route `/metrics`. `settings` are those that this node started with."""
    return [Route("/metrics", _MetricsEndpoint(cluster, settings).on_scrape, methods=["GET"])]


class _MetricsEndpoint:
    """Collects the metrics, and caches the page for `CACHE_NS`."""

    def __init__(self, cluster: Cluster, settings: Settings) -> None:
        self._cluster = cluster
        self._settings = settings  # The fallback if this process may not read quorate.toml.
        self._lock = asyncio.Lock()
        self._page = b""
        self._inputs: MetricInputs | None = None
        self._metrics_text = b""
        self._collected_at: int | None = None

    async def on_scrape(self, _request: Request) -> Response:
        async with self._lock:
            if self._collected_at is None or clock.now() - self._collected_at >= CACHE_NS:
                self._page = await self._collect()
                self._collected_at = clock.now()
            return Response(self._page, media_type=METRICS_CONTENT_TYPE)

    async def _collect(self) -> bytes:
        durations: dict[str, float] = {}
        reply = await _measure(
            _none_if_unavailable(asyncio.wait_for(self._cluster.raw_status(), MANAGER_TIMEOUT_SECONDS)),
            durations,
            "corosync",
            "pacemaker",
        )
        drbd = await _measure(read_drbd(), durations, "drbd")
        settings = self._settings = _read_settings() or self._settings
        missing_devices = _missing_devices(settings)
        if drbd is None:
            del durations["drbd"]
        now = LocalTime(
            clock.wall() // _RULE_TIME_RESOLUTION_SECONDS * _RULE_TIME_RESOLUTION_SECONDS, clock.local_zone()
        )
        inputs = MetricInputs(now=now, reply=reply, settings=settings, missing_devices=missing_devices, drbd=drbd)
        if inputs != self._inputs:  # Otherwise the text would be the same.
            self._metrics_text = await asyncio.to_thread(format_metrics, inputs)
            self._inputs = inputs
        return self._metrics_text + format_durations(durations)


async def _none_if_unavailable(awaitable: Awaitable[T]) -> T | None:
    try:
        return await awaitable
    except (RequestRefused, TimeoutError):
        return None


async def _measure(awaitable: Awaitable[T], durations: dict[str, float], *collectors: str) -> T:
    """Await `awaitable`, and record the time that it took under each of `collectors`."""
    start_ns = clock.now()
    result = await awaitable
    durations.update(dict.fromkeys(collectors, (clock.now() - start_ns) / SECOND))
    return result


# Local sources that are available even while the cluster is down: quorate.toml, devices and DRBD. None of them needs
# root privileges.


DRBDSETUP, DRBDSETUP_PATH = "drbdsetup", "/usr/sbin:/sbin:/usr/bin:/bin"
COMMAND_TIMEOUT_SECONDS = 5
SPLIT_BRAIN_DIRECTORY = Path("/run/drbd/splitbrain")  # The same directory that ha_cluster_exporter reads.
_SPLIT_BRAIN_FILE_PATTERN = re.compile(r"drbd-split-brain-detected-([\w-]+)-([\w-]+)")


def _read_settings() -> Settings | None:
    """Return this node's settings, or None if quorate.toml is unreadable or invalid (`quorate check` reports the
    errors).
    """
    try:
        return places.load_settings(places.config_path(None))
    except (places.PlaceError, SettingsError):
        return None


def _missing_devices(settings: Settings) -> frozenset[str]:
    devices = (arbiter.options["device"] for arbiter in settings.arbiters if arbiter.kind == "disk")
    return frozenset(device for device in devices if not os.path.exists(device))


async def read_drbd() -> DrbdState | None:
    """Return the state of DRBD on this machine, or None if DRBD is not installed."""
    program = shutil.which(DRBDSETUP, path=DRBDSETUP_PATH)
    if program is None:
        return None
    output = await _command_output(program, "status", "--json")  # DRBD 8.4 does not support this.
    return DrbdState(
        resources=drbd8_resources() if output is None else parse_resources(output), split_brains=_split_brains()
    )


def _split_brains() -> tuple[tuple[str, str], ...]:
    """Return (resource, volume) for each split brain. DRBD's handler creates one file for each."""
    try:
        names = sorted(os.listdir(SPLIT_BRAIN_DIRECTORY))
    except OSError:
        return ()
    return tuple((match[1], match[2]) for name in names if (match := _SPLIT_BRAIN_FILE_PATTERN.fullmatch(name)))


async def _command_output(*command: str) -> bytes | None:
    """Return what `command` prints, or None if it fails or times out."""
    try:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
    except OSError:
        return None
    try:
        output, _ = await asyncio.wait_for(process.communicate(), COMMAND_TIMEOUT_SECONDS)
    except TimeoutError:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        return None
    return output if process.returncode == 0 else None
