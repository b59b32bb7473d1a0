"""The link monitor asks Corosync only for the statistics that it needs."""

from __future__ import annotations

import sys
from typing import Any
from unittest.mock import Mock

import pytest

from quorate.host.engine.adapters import corosync
from quorate.host.engine.adapters.corosync_links import LinkMonitor
from quorate.model.settings import Settings
from tests import build

SETTINGS = Settings.parse(build.settings_toml('engine = "corosync"\n', nodes=3), "f")
LINK = SETTINGS.links[0].number
CONNECTION_LOST, NOT_FOUND, END_OF_KEYS, UINT64 = 2, 12, 27, 8


@pytest.fixture
def statistics() -> dict[str, int]:
    return {f"stats.knet.node{node}.link{link.number}.connected": 1 for node in (2, 3) for link in SETTINGS.links}


@pytest.fixture
def library(statistics: dict[str, int], monkeypatch: pytest.MonkeyPatch) -> Mock:
    def get(handle: object, key: bytes, buffer: Any, length: Any, kind: Any) -> int:
        if key.decode() not in statistics:
            return NOT_FOUND
        buffer.raw, length._obj.value, kind._obj.value = statistics[key.decode()].to_bytes(8, sys.byteorder), 8, UINT64
        return corosync.OK

    library = Mock()
    library.cmap_initialize_map.return_value = library.cmap_iter_init.return_value = corosync.OK
    library.cmap_iter_next.return_value = END_OF_KEYS
    library.cmap_get.side_effect = get
    monkeypatch.setattr(corosync, "load_library", lambda name: library)
    return library


def test_a_poll_reads_one_key_for_each_peer_and_link(library: Mock, statistics: dict[str, int]) -> None:
    monitor = LinkMonitor(SETTINGS)
    assert monitor.poll() == []
    assert sorted(call.args[1].decode() for call in library.cmap_get.call_args_list) == sorted(statistics)
    statistics[f"stats.knet.node3.link{LINK}.connected"] = 0
    assert [(change.peer, change.up) for change in monitor.poll()] == [(3, False)]


def test_the_status_has_the_counters_and_an_unknown_link_is_down(library: Mock, statistics: dict[str, int]) -> None:
    prefix = f"stats.knet.node2.link{LINK}."
    statistics |= {f"{prefix}latency_ave": 70, f"{prefix}rx_total_packets": 2**40, f"{prefix}tx_total_errors": 3}
    del statistics[f"stats.knet.node3.link{LINK}.connected"]
    known, unknown = (status for status in LinkMonitor(SETTINGS).statuses() if status.link == SETTINGS.links[0].name)
    assert (known.up, known.rtt_us, known.received, known.lost) == (True, 70, 2**40, 3)
    assert (unknown.up, unknown.rtt_us) == (False, None)


def test_a_lost_connection_is_an_error_and_no_change_of_the_links(library: Mock, statistics: dict[str, int]) -> None:
    monitor = LinkMonitor(SETTINGS)
    monitor.poll()
    statistics.clear()
    library.cmap_iter_init.return_value = CONNECTION_LOST
    with pytest.raises(corosync.CorosyncError, match="lost its connection"):
        monitor.poll()
