"""Where the scheduler puts an imported group and its timer, with delays, ties and more than two nodes."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.migration.core import MigrationError
from quorate.model.cib import Cib
from quorate.model.cib.overlap import has_only_harmless_services
from quorate.model.cib.status import ensure_node_state, set_attribute
from quorate.tools.pacemaker_commands.crm_verify import verify_cib

from .keepalived_pairs import IP, instance, parameters_of, plan_of, script

NOW = 1_800_000_000
ADDRESS, TIMER = f"ip-{IP}", "preempt-web"


def targets_of(cib: Cib, holder: str, attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the node of each resource. `attributes` has a NAME=VALUE for each node where not all is well."""
    cib = cib.copy()
    cib.root.set("have-quorum", "1")
    for pair in cib.configuration.iter("nvpair"):
        if pair.get("name") in ("maintenance", "maintenance-mode"):
            pair.set("value", "false")
    for node in [element.get("uname", "") for element in cib.configuration.iterfind("nodes/node")]:
        state = ensure_node_state(cib, node)
        state.attrib.update({"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"})
        for assignment in ("link-eth0=1", "check-alive=1", *attributes.get(node, "").split()):
            name, _, value = assignment.partition("=")
            set_attribute(cib, node, name, value)
        rc = 0 if node == holder else 7
        state.append(
            etree.fromstring(
                f'<lrm id="{node}"><lrm_resources><lrm_resource id="{ADDRESS}" class="ocf" provider="quorate" '
                f'type="address"><lrm_rsc_op id="last" operation="monitor" call-id="1" rc-code="{rc}" op-status="0" '
                f'interval="0" transition-key="1:1:{rc}:x"/></lrm_resource></lrm_resources></lrm>'
            )
        )
    assignments = schedule(cib.root, NOW).placement.assignments
    return {resource.id: wanted.node.name for resource, wanted in assignments.items() if wanted.node}


def weighted(priority: int, line: str, weight: int = -20) -> str:
    return script("alive", f"weight {weight}") + instance(priority, "track_script { alive }", line)


@pytest.mark.parametrize(
    ("holder", "attributes", "address_node", "timer_node"),
    [
        ("", {}, "n1", "n1"),  # The first election does not wait.
        ("n2", {"n1": f"{TIMER}=0"}, "n2", "n1"),
        ("n2", {"n1": f"{TIMER}=1"}, "n1", "n1"),
        ("n1", {"n1": f"link-eth0=0 {TIMER}=1"}, "n2", "n2"),
        ("n1", {"n1": f"check-alive=0 {TIMER}=1"}, "n1", "n2"),  # A lower priority starts the delay too.
        ("n1", {"n1": "check-alive=0", "n2": f"{TIMER}=1"}, "n2", "n2"),
    ],
)
def test_the_best_node_preempts_after_its_delay(
    tmp_path: Path, holder: str, attributes: dict[str, str], address_node: str, timer_node: str
) -> None:
    cib = plan_of(tmp_path, weighted(100, "preempt_delay 30"), weighted(90, "preempt_delay 30")).initial_cib
    targets = targets_of(cib, holder, attributes)
    assert (targets[ADDRESS], targets[TIMER]) == (address_node, timer_node)


def test_each_node_has_its_own_delay_which_holds_up_no_failover(tmp_path: Path) -> None:
    cib = plan_of(tmp_path, weighted(100, "preempt_delay 300", 0), weighted(90, "", 0)).initial_cib
    assert verify_cib(cib.serialize(), NOW)[0] == [] and has_only_harmless_services(cib.root)
    assert [parameters_of(cib, TIMER, node)["rise"] for node in ("n1", "n2")] == ["62", "1"]
    assert cib.configuration.findall(f".//primitive[@id='{TIMER}']//op")[0].get("interval") == "5s"
    assert targets_of(cib, "n2", {"n2": f"check-alive=0 {TIMER}=1"})[ADDRESS] == "n1"


@pytest.mark.parametrize("holder", ["n1", "n2"])
def test_an_equal_priority_starts_no_delay(tmp_path: Path, holder: str) -> None:
    text = weighted(100, "preempt_delay 30")
    assert targets_of(plan_of(tmp_path, text, text).initial_cib, holder, {})[TIMER] == holder


def test_nopreempt_binds_only_the_node_that_has_it(tmp_path: Path) -> None:
    cib = plan_of(tmp_path, weighted(100, "nopreempt"), weighted(90, "")).initial_cib
    assert targets_of(cib, "n1", {"n1": "check-alive=0", "n2": f"{TIMER}=1"})[ADDRESS] == "n2"
    assert targets_of(cib, "n2", {"n1": f"{TIMER}=1"})[ADDRESS] == "n2"


def test_of_equal_nodes_the_holder_stays_and_else_the_higher_address_wins(tmp_path: Path) -> None:
    cib = plan_of(tmp_path, weighted(100, ""), weighted(90, ""), weighted(90, "")).initial_cib
    assert [targets_of(cib, holder, {"n1": "check-alive=0"})[ADDRESS] for holder in ("n1", "n2")] == ["n3", "n2"]
    assert targets_of(cib, "n3", {})[ADDRESS] == "n1"


def test_an_instance_stays_on_the_nodes_that_have_it(tmp_path: Path) -> None:
    other = instance(100, name="other", address="192.0.2.101")
    cib = plan_of(tmp_path, other, weighted(100, "", 0) + other, weighted(90, "", 0)).initial_cib
    assert targets_of(cib, "n2", {"n2": "check-alive=0"})[ADDRESS] == "n3"
    assert ADDRESS not in targets_of(cib, "n2", {"n2": "check-alive=0", "n3": "check-alive=0"})


def test_each_unicast_peer_needs_a_file(tmp_path: Path) -> None:
    texts = [instance(100, f"unicast_peer {{\n192.0.2.{one}\n192.0.2.{two}\n}}") for one, two in ("23", "13", "12")]
    assert plan_of(tmp_path, *texts).differences == ()
    with pytest.raises(MigrationError, match=r"192\.0\.2\.3"):
        plan_of(tmp_path, *texts[:2])
