"""The import names a fencing delay of more than a minute, where the nodes can race."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.diagnosis.doctor import examine_cluster
from quorate.model.cib import Cib
from tests import build
from tests.unit.diagnosis.doctor.clusters import ARBITRATED, SETTINGS, WEB, facts, three

from .import_helpers import Place


def with_power_timeout(seconds: int) -> Cib:
    return build.cib(build.device("power", "fence_apc", pcmk_host_list="n1 n2", power_timeout=str(seconds)) + WEB)


@pytest.mark.parametrize(("timeout_s", "is_named"), [(240, True), (51, True), (50, False)])
def test_the_import_names_the_delay_its_cause_and_the_setting(tmp_path: Path, timeout_s: int, is_named: bool) -> None:
    place = Place(tmp_path)
    (tmp_path / "cib.xml").write_bytes(with_power_timeout(timeout_s).serialize())
    result = place.run("--dry-run")
    lines = [line for line in result.output.splitlines() if line.endswith("(fencing-delay-long)")]
    assert result.return_value == 0 and len(lines) == is_named
    for line in lines:
        assert f"wait {timeout_s + 10} s" in line and "power_timeout" in line and "priority-fencing-delay" in line


@pytest.mark.parametrize("settings", [SETTINGS, ARBITRATED, three()], ids=["pair", "arbiter", "three"])
def test_a_third_vote_removes_the_finding(settings: str) -> None:
    codes = [finding.code for finding in examine_cluster(facts(settings, with_power_timeout(240))).findings]
    assert ("fencing-delay-long" in codes) == (settings == SETTINGS)
