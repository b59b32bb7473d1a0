"""The import names a missing or extra brace, wherever it is."""

from __future__ import annotations

import pytest

from quorate.migration.core import MigrationError

from .keepalived_pairs import conversion_of

LINES = """\
global_defs {
notification_email {
root@example.org
}
router_id one
}
vrrp_script alive {
script /bin/true
}
vrrp_sync_group both {
group {
web
}
notify /bin/true
}
vrrp_instance web {
interface eth0
authentication {
auth_type PASS
}
virtual_router_id 7
track_script {
alive
}
virtual_ipaddress {
192.0.2.100/24 dev eth0
}
virtual_routes {
0.0.0.0/0 via 192.0.2.254 dev eth0
}
}
vrrp_instance mail {
interface eth0
virtual_router_id 8
virtual_ipaddress {
192.0.2.101/24
}
}
virtual_server 192.0.2.100 80 {
real_server 192.0.2.50 80 {
weight 1
}
}""".splitlines()
OPENINGS = [number for number, line in enumerate(LINES, start=1) if line.endswith("{")]
CLOSINGS = [number for number, line in enumerate(LINES, start=1) if line == "}"]


def report_with(number: int, line: str) -> str:
    """Return the error or the differences of an import in which the second node has another line."""
    try:
        texts = (LINES, [*LINES[: number - 1], line, *LINES[number:]])
        return "\n".join(map(str, conversion_of(*map("\n".join, texts)).differences))
    except MigrationError as error:
        return str(error)


def block_of(number: int) -> range:
    """Return the numbers of the lines of the top-level block around a line."""
    ends = [end for end in CLOSINGS if sum(start < end for start in OPENINGS) == CLOSINGS.index(end) + 1]
    return range(max([0, *(end for end in ends if end < number)]) + 1, min(end for end in ends if end >= number) + 1)


def test_a_correct_file_gets_no_remark() -> None:
    assert "brace" not in report_with(1, LINES[0])


@pytest.mark.parametrize("is_extra", [False, True])
@pytest.mark.parametrize("number", [*OPENINGS, *CLOSINGS])
def test_each_brace_is_named_within_its_block(number: int, is_extra: bool) -> None:
    line = LINES[number - 1]
    report = report_with(number, f"{line} {line[-1]}" if is_extra else line[:-1])
    finding = next(row for row in report.splitlines() if "brace" in row)
    assert int(finding.split(":")[1]) in block_of(number), finding


@pytest.mark.parametrize(("number", "start"), [(4, 2), (9, 7), (13, 11), (20, 18), (24, 22), (27, 25), (31, 16)])
def test_the_block_that_is_not_closed_is_named(number: int, start: int) -> None:
    assert f"n2:{start}: the opening brace after {LINES[start - 1].split()[0]} is not" in report_with(number, "")
