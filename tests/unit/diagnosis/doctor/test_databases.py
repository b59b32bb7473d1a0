"""Tests for the finding about databases whose data does not move with them."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor.dependencies import databases_with_local_data, local_data_findings
from quorate.diagnosis.doctor.primitives import all_primitives

from .bonds_helpers import colocation, heartbeat, order
from .clusters import facts, pair_cib

DB, DISK, ADDRESS = (
    heartbeat("db", "pgsql"),
    heartbeat("disk", "Filesystem", directory="/srv"),
    heartbeat("address", "IPaddr2"),
)
UNIT = '<primitive id="db" class="systemd" type="{}"/>'
PROMOTABLE = '<meta_attributes id="c-m"><nvpair id="c-p" name="promotable" value="true"/></meta_attributes>'


@pytest.mark.parametrize(
    ("resources", "constraints", "found"),
    [
        (DB, "", True),
        (f'<group id="g">{ADDRESS}{DB}</group>', "", True),
        (DB + DISK, "", True),
        (DB + DISK, colocation("db", "disk"), False),
        (DB + DISK, colocation("db", "disk", "100"), True),
        (DB + f'<clone id="c">{DISK}</clone>', order("c", "db"), False),  # each node has mounted it
        (f'<group id="g">{DISK}{DB}{ADDRESS}</group>', "", False),
        (f'<group id="g">{ADDRESS}{DB}</group>{DISK}', colocation("g", "disk"), False),
        (f'<clone id="c">{PROMOTABLE}{DB}</clone>', "", False),
        (UNIT.format("postgresql@15-main"), "", True),
        (UNIT.format("mariadb.service"), "", True),
        (UNIT.format("myapp"), "", False),
        (ADDRESS, "", False),
    ],
)
def test_a_database_needs_its_data_where_it_runs(resources: str, constraints: str, found: bool) -> None:
    configuration = pair_cib(resources, constraints=constraints)
    assert databases_with_local_data(configuration, all_primitives(configuration)) == (("db",) if found else ())
    assert [finding.code for finding in local_data_findings(facts(configuration=configuration))] == [
        "data-stays"
    ] * found
