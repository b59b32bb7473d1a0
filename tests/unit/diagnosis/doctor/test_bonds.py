"""Tests for the findings about services that depend on a fence device, and about data on a file system that may not be
mounted yet.
"""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor.dependencies import (
    DeviceDependency,
    StartBeforeMount,
    dependency_findings,
    device_dependencies,
    find_early_starts,
)

from .bonds_helpers import colocation, heartbeat, order
from .clusters import POWER, facts, pair_cib, service, started


def sets(tag: str, *names: str) -> str:
    inside = "".join(f'<resource_ref id="{name}"/>' for name in names)
    return f'<{tag} id="s"><resource_set id="s-0">{inside}</resource_set></{tag}>'


VM = service("vm")


@pytest.mark.parametrize(
    ("constraint", "by"),
    [
        (colocation("vm", "power"), "c"),
        (order("power", "vm"), "o"),
        (sets("rsc_order", "power", "vm"), "s"),
        (sets("rsc_colocation", "vm", "power"), "s"),
        (colocation("vm", "power", "-INFINITY"), ""),
        (colocation("vm", "power", "100"), ""),
        (colocation("power", "vm"), ""),
        (order("power", "vm", "Optional"), ""),
        (order("vm", "power"), ""),
    ],
)
def test_a_service_should_not_depend_on_a_fence_device(constraint: str, by: str) -> None:
    assert device_dependencies(pair_cib(POWER, VM, constraints=constraint)) == (
        (DeviceDependency(source_id=by, service="vm", device="power"),) if by else ()
    )


def test_a_device_in_a_group_stops_what_comes_after_it() -> None:
    configuration = pair_cib(f'<group id="g">{POWER}{VM}{service("web")}</group>', status=started("power"))
    (finding,) = dependency_findings(facts(configuration=configuration))
    assert (finding.code, finding.remedy_lines) == ("bound-to-device", ("crm configure edit",))


DATA = heartbeat("fs", "Filesystem", device="/dev/drbd0", directory="/srv/db/")
MYSQL = heartbeat("db", "mysql", datadir="/srv/db/mysql", config="/etc/my.cnf")


@pytest.mark.parametrize(
    ("resources", "constraints", "early"),
    [
        (DATA + MYSQL, colocation("db", "fs"), True),
        (DATA + MYSQL, order("fs", "db"), False),
        (DATA + MYSQL, order("db", "fs"), True),
        (DATA + MYSQL + service("ip"), order("fs", "ip") + order("ip", "db").replace('"o"', '"p"'), False),
        (f'<group id="g">{DATA}{MYSQL}</group>', "", False),
        (f'<group id="g">{MYSQL}{DATA}</group>', "", True),
        (f'<clone id="c">{DATA}</clone>{MYSQL}', order("c", "db"), False),
        (DATA + heartbeat("db", "mysql", datadir="/srv/dbase"), "", False),
        (DATA + heartbeat("db", "apache", options="-f /srv/db/x"), "", False),
    ],
)
def test_data_on_a_file_system_wait_until_it_is_mounted(resources: str, constraints: str, early: bool) -> None:
    early_starts = find_early_starts(pair_cib(POWER, resources, constraints=constraints))
    assert early_starts == (
        (StartBeforeMount(service="db", mount_resource="fs", path="/srv/db/mysql"),) if early else ()
    )


def test_a_file_system_within_another_one_waits_for_it_and_data_for_the_nearest() -> None:
    inner = heartbeat("inner", "Filesystem", device="/dev/sdb", directory="/srv/db/mysql")
    assert find_early_starts(pair_cib(DATA, inner, MYSQL)) == (
        StartBeforeMount(service="inner", mount_resource="fs", path="/srv/db/mysql"),
        StartBeforeMount(service="db", mount_resource="inner", path="/srv/db/mysql"),
    )


def test_the_remedy_orders_the_resource_groups() -> None:
    configuration = pair_cib(POWER, f'<group id="disks">{DATA}</group>', MYSQL, status=started("power"))
    (finding,) = dependency_findings(facts(configuration=configuration))
    assert finding.remedy_lines == ("crm configure order disks-then-db Mandatory: disks db",)
