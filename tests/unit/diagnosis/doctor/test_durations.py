"""Tests for the findings about timeouts that are too short or far too long for the measured durations of the agents."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor import examine_cluster
from quorate.diagnosis.doctor.operation_timeouts import timeout_mismatches
from quorate.model.cib import Cib
from quorate.model.state.durations import (
    ActionStats,
    action_key,
    encode_durations,
    merge_durations,
    parse_durations,
    with_run,
    with_timeout,
)

from .clusters import facts

OPERATIONS = (
    '<op id="db-start" name="start" interval="0" timeout="60s"/><op id="db-m" name="monitor" interval="10s" timeout="20s"/>'
    '<op id="db-deep" name="monitor" interval="60s" timeout="2h"/>'
)
DB = f'<primitive id="db" class="ocf" provider="heartbeat" type="pgsql"><operations>{OPERATIONS}</operations></primitive>'
DOCUMENT = (
    f"<cib><configuration><crm_config/><nodes/><resources>{DB}</resources><constraints/></configuration><status/></cib>"
)


def lines(**took: ActionStats) -> list[str]:
    names = {"start": ("start", 0), "stop": ("stop", 0), "monitor": ("monitor", 10_000), "deep": ("monitor", 60_000)}
    durations = {action_key("db:0", *names[name]): item for name, item in took.items()}
    return [item.fix_command for item in timeout_mismatches(Cib.parse(DOCUMENT.encode()), durations)]


@pytest.mark.parametrize(
    ("took", "told"),
    [
        ({"start": ActionStats(runs=3, longest_ms=29_000)}, []),
        ({"start": ActionStats(runs=3, longest_ms=41_000)}, ["crm configure set db.start.timeout 180s"]),
        (
            {"stop": ActionStats(runs=1, longest_ms=12_000)},
            ["crm configure set db.stop.timeout 40s"],
        ),  # 20 s by default
        ({"monitor": ActionStats(runs=900, longest_ms=15_000)}, ["crm configure set db.monitor.10s.timeout 60s"]),
        # a monitor that takes a moment, and hung once
        ({"monitor": ActionStats(runs=900, longest_ms=300, timeouts=1, longest_timeout_ms=20_000)}, []),
        # a start that has never ended in time
        ({"start": ActionStats(timeouts=4, longest_timeout_ms=60_000)}, ["crm configure set db.start.timeout 180s"]),
        # its timeout has been raised since
        ({"start": ActionStats(timeouts=4, longest_timeout_ms=30_000)}, []),
        ({"deep": ActionStats(runs=900, longest_ms=900)}, ["crm configure set db.monitor.60s.timeout 90s"]),
        ({"deep": ActionStats(runs=2, longest_ms=900)}, []),  # too few runs to judge
        ({"deep": ActionStats(runs=900, longest_ms=900_000)}, []),  # the long timeout is needed
    ],
)
def test_timeouts_are_advised_from_the_measured_durations(took: dict[str, ActionStats], told: list[str]) -> None:
    assert lines(**took) == told


SHARED = (
    '<template id="base" class="ocf" provider="heartbeat" type="pgsql"><operations>'
    '<op id="base-m" name="monitor" interval="10s" timeout="20s"/><op id="base-deep" name="monitor" interval="60s" timeout="2h"/>'
    '</operations></template><primitive id="one" template="base"/><primitive id="two" template="base"><operations>'
    '<op id="two-start" name="start" interval="0" timeout="20s"/></operations></primitive>'
)


def test_a_timeout_from_a_template_is_changed_in_the_template() -> None:
    """The timeout must suit all resources that use the template."""
    cib = Cib.parse(DOCUMENT.replace(DB, SHARED).encode())
    took = {
        action_key(name, "monitor", 10_000): ActionStats(runs=9, longest_ms=ms)
        for name, ms in (("one", 15_000), ("two", 19_000))
    }
    took |= {action_key(name, "start"): ActionStats(runs=9, longest_ms=19_000) for name in ("one", "two")}
    took |= {action_key("one", "monitor", 60_000): ActionStats(runs=900, longest_ms=900)}
    (finding,) = (
        item
        for item in examine_cluster(facts(configuration=cib, durations=took)).findings
        if item.code == "timeout-short"
    )
    assert finding.remedy_lines == (
        "crm configure set one.start.timeout 60s",
        "crm configure set base.monitor.10s.timeout 60s",
        "crm configure set two.start.timeout 60s",
    )
    assert [item.fix_command for item in timeout_mismatches(cib, took) if not item.is_too_short] == [
        "crm configure set base.monitor.60s.timeout 90s"
    ]
    took |= {action_key("two", "monitor", 60_000): ActionStats(runs=900, longest_ms=900_000)}  # it needs the long time
    assert [item for item in timeout_mismatches(cib, took) if not item.is_too_short] == []


def test_the_finding_includes_the_commands() -> None:
    took = {
        action_key("db", "stop"): ActionStats(runs=1, longest_ms=15_000),
        action_key("db", "monitor", 60_000): ActionStats(runs=99, longest_ms=10),
    }
    findings = examine_cluster(facts(configuration=Cib.parse(DOCUMENT.encode()), durations=took)).findings
    assert {finding.code: finding.remedy_lines for finding in findings if finding.code.startswith("timeout-")} == {
        "timeout-short": ("crm configure set db.stop.timeout 60s",),
        "timeout-long": ("crm configure set db.monitor.60s.timeout 60s",),
    }


def test_statistics_kept_over_many_runs() -> None:
    took = ActionStats()
    for ms, day in ((500, 0), (900, 1), (700, 2)):
        took = with_run(took, ms, day * 86_400)
    assert took == ActionStats(runs=3, longest_ms=900, longest_at=86_400)
    assert with_run(took, 100, 92 * 86_400).longest_ms == 100  # a longest run from three months ago no longer counts
    assert with_timeout(with_timeout(took, 20_000), 10_000) == ActionStats(
        runs=3, longest_ms=900, longest_at=86_400, timeouts=2, longest_timeout_ms=20_000
    )


def test_the_file_of_durations_is_read_back_and_merged() -> None:
    durations = {action_key("db", "start"): ActionStats(runs=1, longest_ms=5, longest_at=7)}
    assert parse_durations(encode_durations(durations)) == durations
    assert parse_durations(b"?") == parse_durations(b"[]") == {}
    assert merge_durations(durations, durations) == {
        action_key("db", "start"): ActionStats(runs=2, longest_ms=5, longest_at=7)
    }
