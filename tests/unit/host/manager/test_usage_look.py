"""Tests of how a node measures and publishes the memory and CPU time of its services."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from quorate.core import events
from quorate.host import clock
from quorate.host.manager.own_attributes import HOUR_NS, DailyPeak, UsageMonitor
from quorate.host.services import usage
from quorate.host.services.usage import ServiceLocation, Usage, machine_memory, measure_usage
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.usage import NodeUsage, ServiceUsage, format_usage, parse_usage

HUNGRY = "import time; data = bytearray(b'x' * (100 << 20)); print(1, flush=True); time.sleep(600)"


@pytest.fixture
def hungry() -> Iterator[subprocess.Popen[str]]:
    """Yield a process that uses 100 MiB."""
    with subprocess.Popen([sys.executable, "-c", HUNGRY], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None and process.stdout.readline() == "1\n"
        yield process
        process.kill()


def test_memory_of_a_process(hungry: subprocess.Popen[str]) -> None:
    measured = measure_usage(ServiceLocation(main_pids=(hungry.pid,)))
    assert measured is not None and 100 <= measured.memory_mib < 130
    assert measured.cpu_s < 10


def test_the_children_count(hungry: subprocess.Popen[str]) -> None:
    measured = measure_usage(ServiceLocation(main_pids=(os.getpid(),)))
    assert measured is not None and measured.memory_mib > 100


def test_a_location_without_processes_has_no_usage() -> None:
    assert measure_usage(ServiceLocation()) is None
    assert measure_usage(ServiceLocation(cgroup="/sys/fs/cgroup/nothing", main_pids=(2**22 + 1,))) is None


def test_a_cgroup_with_memory_accounting(tmp_path: Path) -> None:
    """The cgroup of a systemd unit is an example."""
    (tmp_path / "cgroup.procs").write_text(f"{os.getpid()}\n")
    (tmp_path / "memory.stat").write_text(f"anon {300 << 20}\nfile {900 << 20}\nshmem {50 << 20}\n")
    (tmp_path / "memory.swap.current").write_text(f"{10 << 20}\n")
    (tmp_path / "cpu.stat").write_text("usage_usec 2500000\nuser_usec 1\n")
    assert measure_usage(ServiceLocation(cgroup=str(tmp_path))) == Usage(memory_mib=360, cpu_s=2.5)


def test_huge_pages_are_in_no_group_and_count_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {
        f"{tmp_path}/cgroup.procs": b"7\n8\n",
        f"{tmp_path}/memory.stat": b"anon 1048576\n",
        "/proc/7/status": b"RssAnon:\t 900 kB\nHugetlbPages:\t 4194304 kB\n",
        "/proc/8/status": b"RssAnon:\t 900 kB\nHugetlbPages:\t 2097152 kB\n",
    }
    monkeypatch.setattr(usage, "_read", lambda path: files.get(path, b""))
    measured = measure_usage(ServiceLocation(cgroup=str(tmp_path)))
    assert measured is not None and measured.memory_mib == 4097


def test_free_huge_pages_are_free(tmp_path: Path) -> None:
    file = tmp_path / "meminfo"
    file.write_text(
        "MemTotal: 8388608 kB\nMemFree: 1 kB\nMemAvailable: 2097152 kB\nHugePages_Free: 1024\nHugePages_Rsvd: 0\nHugepagesize: 2048 kB\n"
    )
    assert machine_memory(file) == (8192, 4096)


def test_the_usage_attribute_round_trips() -> None:
    service = ServiceUsage(name="db", memory_mib=1, peak_mib=2, cpu_percent=3)
    node_usage = NodeUsage(node="n1", total_mib=64, non_service_mib=5, cpus=8, services=(service,))
    assert parse_usage("n1", format_usage(node_usage)) == node_usage
    assert parse_usage("n1", format_usage(node_usage) + " odd x=1 y=1/2/3/newer") == NodeUsage(
        node="n1",
        total_mib=64,
        non_service_mib=5,
        cpus=8,
        services=(service, ServiceUsage(name="y", memory_mib=1, peak_mib=2, cpu_percent=3)),
    )
    for text in ("", "x", "1/2", "1/2/-3", "1/2/9999999999999999999999"):
        assert parse_usage("n1", text) is None


class Turns:
    """An event loop stub that never runs callbacks, so that the test controls the timing."""

    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> None:
        pass

    def call_soon_threadsafe(self, callback: Callable[..., Any], *args: Any) -> None:
        pass


@pytest.fixture
def told() -> list[NodeUsage]:
    return []


@pytest.fixture
def look(told: list[NodeUsage]) -> UsageMonitor:
    def post(event: events.Event) -> None:
        assert (
            isinstance(event, events.Asked)
            and isinstance(event.request, protocol.AttributeSet)
            and event.request.private
        )
        parsed = parse_usage("n1", event.request.value or "")
        assert parsed is not None
        told.append(parsed)

    return UsageMonitor(Turns(), dict, post)


def test_usage_is_published_again_only_after_a_change(look: UsageMonitor, told: list[NodeUsage]) -> None:
    look.on_measurement({"db": Usage(memory_mib=2000, cpu_s=0)}, 8000, 3000)
    look.on_measurement({"db": Usage(memory_mib=2100, cpu_s=0)}, 8000, 3100)
    look.on_measurement({"db": Usage(memory_mib=2300, cpu_s=0)}, 8000, 3300)
    assert [(report.non_service_mib, report.services[0].memory_mib) for report in told] == [(1000, 2000), (1000, 2300)]
    look.forget()  # the view has changed
    look.on_measurement({"db": Usage(memory_mib=2300, cpu_s=0)}, 8000, 3300)
    assert len(told) == 3 and told[2] == told[1]


def test_a_service_that_has_left_is_still_reported_for_a_day(
    look: UsageMonitor, told: list[NodeUsage], monkeypatch: pytest.MonkeyPatch
) -> None:
    look.on_measurement({"db": Usage(memory_mib=2000, cpu_s=0)}, 8000, 3000)
    look.on_measurement({}, 8000, 1000)
    assert (
        told[-1].services == (ServiceUsage(name="db", memory_mib=0, peak_mib=2000),)
        and told[-1].non_service_mib == 1000
    )
    now = clock.now()
    monkeypatch.setattr(clock, "now", lambda: now + 25 * HOUR_NS)
    look.on_measurement({}, 8000, 1000)
    assert told[-1].services == ()


def test_cpu_time_becomes_a_percentage(
    look: UsageMonitor, told: list[NodeUsage], monkeypatch: pytest.MonkeyPatch
) -> None:
    now = clock.now()
    for minute, spent in enumerate((100, 130, 160)):
        monkeypatch.setattr(clock, "now", lambda minute=minute: now + minute * 60 * SECOND)
        look.on_measurement({"db": Usage(memory_mib=2000, cpu_s=spent)}, 8000, 3000)
    assert told[-1].services[0].cpu_percent == 50


def test_the_peak_covers_one_day() -> None:
    peak = DailyPeak()
    assert [
        peak.update(value, hour * HOUR_NS) for hour, value in ((0, 5), (0, 9), (1, 3), (23, 1), (24, 1), (25, 2))
    ] == [5, 9, 9, 9, 3, 2]
