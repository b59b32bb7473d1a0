"""The nodes of `make soak ONLY=patroni` have the files of docs/recipes/patroni.md, and systemd orders their units as the page says."""

from __future__ import annotations

import re
import shutil
import tomllib
from pathlib import Path

import pytest

from quorate.host.agents.unit_overrides import OVERRIDE_TEMPLATE
from quorate.lab import LabPlan
from quorate.lab.stacks import VIRTUAL_IP
from quorate.model.agents.programs import OVERRIDE_NAME
from quorate.model.settings import Settings
from quorate.tools.installation.layout import path_in_root
from quorate.tools.store.patroni import format_config
from tests.machines.patroni import nodes, page, units

TEXT = page.PAGE.read_text()
UNITS = ("patroni.service", "patroni@15-main.service")
needs_systemd = pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="systemd-analyze is not installed")


@pytest.fixture(scope="module")
def plan() -> LabPlan:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(nodes, "postgres", lambda: "/usr/lib/postgresql/15/bin")
        return nodes.plan("/usr/bin/patroni")


def patroni_config(plan: LabPlan, node: str = "n1") -> str:
    return plan.node_files[node][page.CONFIG][0]


@pytest.mark.parametrize("node", nodes.NODES)
def test_patronis_file_differs_from_the_page_only_in_name_and_addresses(plan: LabPlan, node: str) -> None:
    config = patroni_config(plan, node)
    assert "10.0.0." not in config
    restored = config.replace(plan.address(node), "10.0.0.1").replace("10.77.0.0", "10.0.0.0")
    assert f"```yaml\n{restored.replace(f'name: {node}', 'name: n1')}```" in TEXT


def test_the_store_is_configured_as_on_the_page_and_where_patroni_looks(plan: LabPlan) -> None:
    text = plan.files["/etc/quorate/quorate.toml"][0].replace("{node}", "n1")
    assert tomllib.loads(text)["store"] == tomllib.loads(page.store_section())["store"]
    advice = format_config(Settings.parse(text, "quorate.toml"))
    assert advice.partition("bootstrap:")[0] in patroni_config(plan)


def test_patroni_may_ask_its_own_server_for_the_timeline(plan: LabPlan) -> None:
    """It connects to `localhost`, which may be ::1. If that is refused, it may never rewind a former primary."""
    config = patroni_config(plan)
    (user,) = re.findall(r"replication: \{username: (\w+)", config)
    assert f"- host replication {user} samehost " in config


def test_the_address_and_its_rule_are_one_change(plan: LabPlan) -> None:
    command, primitive, location, end = page.address_script().splitlines()
    (scope,) = re.findall(r"^scope: (\w+)$", patroni_config(plan), re.MULTILINE)
    assert (command, end) == ("crm configure load update - <<END", "END")
    assert primitive.startswith("primitive pg-address ") and f" ip={VIRTUAL_IP} " in primitive
    assert location.endswith(f" pg-address rule -inf: not_defined service-{scope}-leader")


@needs_systemd
@pytest.mark.parametrize("unit", UNITS)
def test_systemd_stops_patroni_before_quorate(tmp_path: Path, unit: str) -> None:
    """It is only an order: `systemctl stop quorate` must leave a paused Patroni running."""
    units.install_units(tmp_path)
    assert "quorate.service" in units.dependencies(tmp_path, unit, "After")
    for kind in ("Wants", "Requires", "BindsTo", "PartOf"):
        assert "quorate.service" not in units.dependencies(tmp_path, unit, kind)


@needs_systemd
@pytest.mark.parametrize("unit", UNITS)
def test_a_patroni_that_is_a_cluster_resource_causes_no_ordering_cycle(tmp_path: Path, unit: str) -> None:
    """systemd breaks a cycle by dropping a job, which could be the one that makes the node leave cleanly."""
    units.install_units(tmp_path)
    override = path_in_root(tmp_path, units.RUNTIME_UNIT_DIR) / f"{unit}.d" / OVERRIDE_NAME
    override.parent.mkdir(parents=True)
    override.write_text(OVERRIDE_TEMPLATE.format(agent=unit))
    assert "quorate.service" in units.dependencies(tmp_path, unit, "Before")
    assert "quorate.service" not in units.dependencies(tmp_path, unit, "After")
