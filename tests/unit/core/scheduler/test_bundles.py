"""Tests for services inside bundles in a quorate cluster: how their containers are started, and what a cleanup does to
them.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.model.cib import bundles
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.connections_helpers import DEVICE, OURS
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions


def box(runtime: str = "", more: str = "", kind: str = "podman") -> str:
    return (
        f'<bundle id="b"><{kind} image="x" {runtime}/><network control-port="3124"/>{more}{primitive("web")}</bundle>'
    )


def container(root: etree._Element) -> dict[str, str]:
    drawn = (action for synapse in schedule(root, NOW).graph.synapses for action in synapse.actions)
    return next(action.attributes for action in drawn if action.key == "b-podman-0_start_0")


def test_a_container_gets_our_daemon_its_own_key_and_a_place_for_logs() -> None:
    given = container(live_cib(DEVICE + box(), options=OURS))
    assert given["run_cmd"] == "/usr/sbin/quorate remote" and given["CRM_meta_bundle_node"] == "b-0"
    assert (
        "-v /run/quorate-bundles/b-0.key:/run/quorate-bundle.key:ro,Z" in given["run_opts"]
        and "authkey" not in given["run_opts"]
    )
    assert given["mount_points"] == "/var/log/quorate/bundles/b-0"


@pytest.mark.parametrize(
    ("asked", "run"), [("/usr/sbin/pacemaker_remoted", bundles.CONTAINER_COMMAND), ("/start --now", "/start --now")]
)
def test_a_users_command_stays_unless_it_is_pacemakers_daemon(asked: str, run: str) -> None:
    assert container(live_cib(DEVICE + box(f'run-command="{asked}"'), options=OURS))["run_cmd"] == run


@pytest.mark.parametrize("options, target", [(OURS, "/var/log/"), ({}, "/var/log")])
def test_a_place_for_logs_that_the_user_names_is_the_only_one(options: dict[str, str], target: str) -> None:
    storage = f'<storage><storage-mapping id="logs" source-dir-root="/srv/logs" target-dir="{target}"/></storage>'
    assert container(live_cib(DEVICE + box(more=storage), options=options))["run_opts"].count(":/var/log") == 1


@pytest.mark.parametrize(
    "runtime", ["", 'replicas="3"', 'promoted-max="2"', 'masters="2" replicas="0"', 'replicas="999"']
)
@pytest.mark.parametrize("beside", ["", primitive("b-0")])
def test_the_log_and_the_scheduler_give_the_guests_the_same_names(runtime: str, beside: str) -> None:
    root = live_cib(beside + box(runtime), options=OURS)
    assert sorted(bundles.all_guest_nodes(root)) == sorted(
        node.name for node in unpack(root, NOW).nodes if node.is_guest
    )


@pytest.mark.parametrize("fencing", ["true", "false"])
@pytest.mark.parametrize("forgotten", ["b-0", "b-podman-0"])
def test_nothing_is_done_inside_before_a_forgotten_part_is_probed(forgotten: str, fencing: str) -> None:
    agents = {
        "b-0": 'class="ocf" provider="pacemaker" type="remote"',
        "b-podman-0": 'class="ocf" provider="heartbeat" type="podman"',
    }
    known = "".join(
        f'<lrm_resource id="{name}" {agent} sought="true"/>'
        if name == forgotten
        else history(name, ("start", 0, 0)).replace(DUMMY, agent)
        for name, agent in agents.items()
    )
    root = live_cib(DEVICE + box(), options={**OURS, "fencing-enabled": fencing}, nodes=1, status={1: known})
    inside = f'<lrm id="b-0"><lrm_resources>{history("web", ("start", 0, 0))}</lrm_resources></lrm>'
    root.find("status").append(
        etree.fromstring(f'<node_state id="b-0" uname="b-0" remote_node="true" in_ccm="true">{inside}</node_state>')
    )
    done = {key for key, _ in actions(root)}
    assert f"{forgotten}_monitor_0" in done
    assert not any(key.startswith(("stonith", "web_st", "b-podman-0_stop")) for key in done), done
