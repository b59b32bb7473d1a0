"""Commands read and show times in their caller's zone."""

from __future__ import annotations

import os
import subprocess
import threading
import time
from pathlib import Path

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import Invocation, capturing_invocation
from quorate.tools.server import ToolServer
from quorate.tools.server.workers import WorkerPool
from tests import REPO_ROOT

CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">
<configuration><crm_config><cluster_property_set id="c"><nvpair id="c1" name="stonith-enabled" value="false"/></cluster_property_set>
</crm_config><nodes><node id="1" uname="n1"/></nodes><resources><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/>
</resources><constraints><rsc_location id="w" rsc="web"><rule id="r" score="-INFINITY">
<date_expression id="e" {condition}</date_expression></rule></rsc_location></constraints></configuration><status><node_state id="1"
uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources/></lrm></node_state></status></cib>"""
NIGHT = 'operation="date_spec"><date_spec id="s" years="2026" hours="0-5"/>'
EVENING = 'operation="in_range" start="2026-12-20 20:00" end="2026-12-20 22:00">'


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    for name, condition in (("night", NIGHT), ("evening", EVENING)):
        (tmp_path / name).write_text(CIB.format(condition=condition))
    return tmp_path


def run(file: Path, zone: str, *words: str) -> tuple[int, str]:
    call, out, err = capturing_invocation(*words, environ={"TZ": zone, "CIB_file": str(file)}, cwd=str(file.parent))
    return pacemaker_commands.execute(call), out.getvalue() + err.getvalue()


@pytest.mark.parametrize(
    ("rule", "zone", "date", "holds"),
    [
        ("night", "Asia/Shanghai", "2026-12-20 03:00", True),
        ("night", "Asia/Shanghai", "2026-12-20 12:00", False),
        ("night", "Europe/Berlin", "2026-12-20 05:59:59", True),
        ("night", "Europe/Berlin", "2026-12-20 06:00", False),
        ("night", "Europe/Berlin", "2026-12-20 03:00Z", True),  # a date is read as local wall-clock time
        ("evening", "Asia/Shanghai", "2026-12-20 13:00Z", True),
        ("evening", "UTC", "2026-12-20 13:00Z", False),
        ("evening", "America/New_York", "2026-12-21 01:30Z", True),
        ("evening", "America/New_York", "2026-12-20 21:00Z", False),
    ],
)
def test_rules_hold_by_the_callers_clock(directory: Path, rule: str, zone: str, date: str, holds: bool) -> None:
    code, output = run(directory / rule, zone, "crm_rule", "-c", "-r", "r", "-d", date)
    assert (code == 0) == holds, output
    code, output = run(directory / rule, zone, "crm_simulate", "-S", "-x", str(directory / rule), "-t", date)
    assert code == 0 and ("start on n1" not in output) == holds, output


def test_the_present_is_local_too(directory: Path) -> None:
    """The rule applies in exactly one of two time zones that are twelve hours apart."""
    text = (directory / "night").read_text().replace('years="2026" hours="0-5"', 'hours="0-11"')
    (directory / "now").write_text(text)
    stopped = [
        "start on n1" not in run(directory / "now", zone, "crm_simulate", "-S", "-x", "now")[1]
        for zone in ("<AAA>0", "<BBB>12")
    ]
    assert sorted(stopped) == [False, True]


def test_a_spec_says_on_which_side_of_it_a_date_is(directory: Path) -> None:
    results = [
        run(directory / "night", "UTC", "crm_rule", "-c", "-r", "r", "-d", f"{year}-12-20 12:00")
        for year in (2025, 2026, 2027)
    ]
    assert results == [
        (111, "Rule r has not yet taken effect\n"),
        (110, "Rule r is expired\n"),
        (110, "Rule r is expired\n"),
    ]


def test_the_tool_server_shows_times_in_the_callers_zone(tmp_path: Path) -> None:
    def show(call: Invocation) -> int:
        call.print(time.strftime("%z"))
        return 0

    server = ToolServer(str(tmp_path), show, lambda call: False, is_allowed=lambda uid: True)
    server.use_pool(WorkerPool.start(server.run_call_in_worker))
    server.listen()
    thread = threading.Thread(target=server.serve, daemon=True)
    thread.start()
    client = tmp_path / "crm_node"
    client.symlink_to(REPO_ROOT / "scripts" / "quorate-command")
    try:
        shown = [
            subprocess.run(
                [str(client)],
                env={**os.environ, "QUORATE_RUN": str(tmp_path), "TZ": zone},
                capture_output=True,
                check=True,
            )
            for zone in ("Asia/Shanghai", "UTC")
        ]
    finally:
        server.close()
        thread.join(5)
    assert [done.stdout for done in shown] == [b"+0800\n", b"+0000\n"]
