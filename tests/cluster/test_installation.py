"""Follow docs/start/tutorial.md and docs/recipes/remote.md on machines with systemd, from the package to a virtual IP, then add
faults.

The tests run only if QUORATE_STORAGE_LAB is set, the image of tests/machines/vms is built, and `make deb` has built a
package.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.installation import remote
from tests.machines.installation.containers import Containers
from tests.machines.installation.packages import built, prepare
from tests.machines.installation.pair import Pair
from tests.machines.installation.rounds import Rounds
from tests.machines.storage.machines import needs

pytestmark = pytest.mark.namespaces

NEEDRESTART = "/etc/needrestart/restart.d"
SHORT_SECONDS = 1.0  # the longest gap when nothing moves; on a busy machine the client itself is late


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    unnamed = "" if os.environ.get("QUORATE_STORAGE_LAB") else "QUORATE_STORAGE_LAB is not set"
    if missing := unnamed or needs() or ("" if built() else "there is no package in dist/: run `make deb`"):
        pytest.skip(f"docs/start/tutorial.md is not followed on machines with systemd: {missing}")
    directory = tmp_path_factory.mktemp("machines")
    packages = Path(directory) / "packages"
    packages.mkdir()
    prepare(packages)
    pair = Pair(Containers(f"test-{os.getpid()}", packages, directory), print)
    try:
        pair.start()
        pair.follow()
        yield pair
    finally:
        pair.machines.order("down")


def test_the_address_stays_or_moves_to_one_machine(pair: Pair) -> None:
    rounds = Rounds(pair)
    measurements = [rounds.measured(name, event) for name, event in rounds.all()]
    assert [measurement for measurement in measurements if measurement.gap.doubled] == []
    assert [
        measurement
        for measurement in measurements
        if "reload" in measurement.name and measurement.gap.seconds > SHORT_SECONDS
    ] == []


def test_no_service_moves_after_an_update_of_a_library(pair: Pair) -> None:
    """needrestart calls this program instead of `systemctl restart quorate`, which would move all services away."""
    measurement = Rounds(pair).measured(
        "needrestart on the active node", lambda active: pair.type(active, f"{NEEDRESTART}/quorate.service")
    )
    assert measurement.gap.seconds < SHORT_SECONDS


def test_a_remote_node_is_added_and_lost(pair: Pair) -> None:
    remote.add(pair)
    rounds = Rounds(pair)
    updated = rounds.measured_remote(
        "needrestart there", lambda _: pair.type(remote.REMOTE, f"{NEEDRESTART}/quorate-remote.service")
    )
    assert updated.gap.seconds < SHORT_SECONDS
    connection, power = [rounds.measured_remote(name, event) for name, event in rounds.all_remote()]
    assert connection.gap.seconds < SHORT_SECONDS
    assert not power.gap.doubled
