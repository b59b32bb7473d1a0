"""Tests for unusual node states, history entries and `on-fail` actions, with one small cluster for each rule."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import Cluster, OnFail, Requires, Role
from quorate.core.scheduler.cluster.queries import operation_settings
from quorate.model.cib.digests import parameters_digest
from quorate.model.sentences import LocalizedText, say
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.guests_helpers import FENCER, FENCING, remote_state, with_remote
from tests.unit.core.scheduler.policy_helpers import Calls
from tests.unit.core.scheduler.schedule_helpers import actions

UP = 'in_ccm="true" crmd="online" join="member" expected="member"'
LOST = 'in_ccm="false" crmd="offline" join="down" expected="member"'


def transient(root: etree._Element, node: int, name: str, value: str) -> etree._Element:
    state = root.find(f"status/node_state[@id='{node}']")
    assert state is not None
    block = etree.SubElement(
        etree.SubElement(state, "transient_attributes", id=str(node)), "instance_attributes", id="t"
    )
    etree.SubElement(block, "nvpair", id=f"t-{name}", name=name, value=value)
    return root


def fenced(root: etree._Element) -> dict[str, LocalizedText]:
    return {node.name: node.fence_reason or "" for node in unpack(root, NOW).nodes if node.unclean}


def test_a_node_whose_fencing_was_requested_is_fenced_even_while_it_joins() -> None:
    def asked(state: str) -> dict[str, LocalizedText]:
        return fenced(transient(live_cib(FENCER, options=FENCING, nodes=2, states={2: state}), 2, "terminate", "true"))

    assert (
        asked(UP) == asked(UP.replace('expected="member"', 'expected="down"')) == {"n2": say("reasons.peer-requested")}
    )
    assert asked(LOST) == {}  # the fencing is done


@pytest.mark.parametrize(
    ("expected", "since", "is_fenced"), [("down", 700, True), ("down", 500, False), ("member", 500, True)]
)
def test_a_node_that_is_late_in_joining_is_fenced(expected: str, since: int, is_fenced: bool) -> None:
    state = f'in_ccm="{NOW - since}" crmd="0" join="down" expected="{expected}"'
    root = live_cib(FENCER, options={**FENCING, "node-pending-timeout": "10min"}, nodes=2, states={2: state})
    assert bool(fenced(root)) is is_fenced


def test_only_a_lost_node_gets_the_fencing_delay_for_what_it_runs() -> None:
    important = primitive("a", '<meta_attributes id="m"><nvpair id="p" name="priority" value="5"/></meta_attributes>')

    def delay(state: str) -> str | None:
        root = live_cib(
            important + FENCER,
            options={**FENCING, "priority-fencing-delay": "15s"},
            nodes=2,
            status={2: history("a", ("start", 0, 0))},
            states={2: state},
        )
        return Calls(root).meta("reboot n2", "priority_fencing_delay")

    assert delay(LOST) == "15"
    assert delay(UP.replace('join="member"', 'join="banned"')) is None


def test_a_remote_node_is_unclean_also_when_its_connection_is_unmanaged() -> None:
    pairs = '<meta_attributes id="i"><nvpair id="p" name="is-managed" value="false"/></meta_attributes>'
    root = with_remote(history("a", ("start", 0, 0), ("monitor", 10_000, 1)), attributes=pairs)
    root.find(".//primitive[@id='a']").append(
        etree.fromstring('<operations><op id="m" name="monitor" interval="10s" on-fail="fence"/></operations>')
    )
    assert unpack(root, NOW).node_by_name["r"].unclean


def test_attributes_of_a_remote_node_count_once_it_is_connected() -> None:
    def standby(running: bool) -> bool:
        root = with_remote(running=running)
        state = root.find("status/node_state[@id='r']")
        state.append(
            etree.fromstring(
                '<transient_attributes id="r"><instance_attributes id="x"><nvpair id="y" name="standby" '
                'value="true"/></instance_attributes></transient_attributes>'
            )
        )
        root.find(".//nvpair[@name='fencing-enabled']").set("value", "false")
        return unpack(root, NOW).node_by_name["r"].standby

    assert standby(True)
    assert not standby(False)


def test_entries_that_say_nothing_about_the_state_leave_it_unchanged() -> None:
    root = live_cib(
        primitive("a"), nodes=1, status={1: history("a", ("stop", 0, 0), ("reload-agent", 0, 0), ("start", 0, 0))}
    )
    start = root.find(".//lrm_rsc_op[@operation='start']")
    start.set("op-status", "1")  # cancelled
    assert unpack(root, NOW).resource_by_id["a"].role is Role.STOPPED


def test_a_failed_start_is_no_longer_in_flight() -> None:
    root = live_cib(primitive("a"), nodes=1, status={1: history("a", ("start", 0, 1), ("start", 0, 193))})
    failed, pending = root.findall(".//lrm_rsc_op")
    failed.set("id", "a_last_failure_0")
    pending.set("op-status", "-1")
    pending.set("call-id", "-1")
    pending.set("last-rc-change", str(failed.get("last-rc-change")))
    assert not unpack(root, NOW).resource_by_id["a"].start_pending


def migrating(task: str, node: int, others: dict[int, str]) -> Cluster:
    inner = '<meta_attributes id="a-m"><nvpair id="a-t" name="allow-migrate" value="true"/></meta_attributes>'
    root = live_cib(primitive("a", inner), nodes=2, status={node: history("a", (task, 0, 1)), **others})
    entry = root.find(f".//lrm_rsc_op[@operation='{task}']")
    entry.set("migrate_source", "n1")
    entry.set("migrate_target", "n2")
    return unpack(root, NOW)


def test_after_a_failed_migration_a_cleaned_up_end_is_probed_not_taken_for_active() -> None:
    assert [node.name for node in migrating("migrate_to", 1, {}).resource_by_id["a"].running_on] == ["n1"]
    assert [node.name for node in migrating("migrate_from", 2, {}).resource_by_id["a"].running_on] == ["n2"]
    seen = {1: history("a", ("start", 0, 0))}
    seen[1] = seen[1].replace(str(NOW - 99), str(NOW - 500))
    assert {node.name for node in migrating("migrate_from", 2, seen).resource_by_id["a"].running_on} == {"n1", "n2"}


def test_a_copy_on_a_lost_node_is_one_too_many_only_for_what_waits_for_fencing() -> None:
    def blocked(requires: str) -> bool:
        pairs = {"multiple-active": "block", "requires": requires}
        inner = "".join(f'<nvpair id="a-{name}" name="{name}" value="{value}"/>' for name, value in pairs.items())
        ran = history("a", ("start", 0, 0))
        root = live_cib(
            primitive("a", f'<meta_attributes id="m">{inner}</meta_attributes>') + FENCER,
            options=FENCING,
            nodes=3,
            status={1: ran, 2: ran},
            states={2: LOST},
        )
        return unpack(root, NOW).resource_by_id["a"].blocked

    assert blocked("fencing")
    assert not blocked("quorum")


def demand(task: str, on_fail: str, *, interval: int = 0, role: str = "", more: str = "") -> OnFail:
    role_text = f' role="{role}"' if role else ""
    op = f'<op id="a-o" name="{task}" interval="{interval}s" on-fail="{on_fail}"{role_text}/>' if on_fail else ""
    cluster = unpack(live_cib(primitive("a", f"<operations>{op}{more}</operations>")), NOW)
    return operation_settings(cluster.resource_by_id["a"], None, task, interval * 1000).on_fail


def test_an_on_fail_that_is_invalid_for_an_operation_falls_back_to_its_default() -> None:
    assert [demand("stop", text) for text in ("standby", "demote", "stop", "restart-container")] == [OnFail.BLOCK] * 4
    assert demand("stop", "ignore") is OnFail.IGNORE
    assert demand("monitor", "restart-container", interval=10) is OnFail.RESTART
    assert demand("monitor", "demote", interval=10) is OnFail.RESTART
    assert demand("monitor", "demote", interval=10, role="Promoted") is OnFail.DEMOTE
    assert demand("demote", "demote") is OnFail.RESTART


def test_a_demote_follows_the_last_monitor_of_the_promoted_role() -> None:
    monitors = "".join(
        f'<op id="m{n}" name="monitor" role="Promoted" interval="{n}s" on-fail="{text}"/>'
        for n, text in ((10, "fence"), (11, "standby"), (12, "demote"))
    )
    assert demand("demote", "", more=monitors) is OnFail.STANDBY


def test_a_probe_has_the_time_of_the_shortest_monitor_unless_it_has_its_own() -> None:
    def timeout(own: str) -> int:
        inner = f'<operations><op id="p" name="monitor" interval="0"{own}/><op id="m" name="monitor" interval="9s" timeout="7s"/>'
        cluster = unpack(live_cib(primitive("a", inner + "</operations>")), NOW)
        return operation_settings(cluster.resource_by_id["a"], None, "monitor", 0).timeout_ms

    assert timeout("") == 7_000
    assert timeout(' timeout="3s"') == 3_000


def test_unfencing_anywhere_is_what_everything_waits_for() -> None:
    def requires(resources: str) -> Requires:
        return unpack(live_cib(resources, options=FENCING), NOW).resource_by_id["a"].requires

    device = FENCER.replace(
        "/>",
        '><meta_attributes id="m"><nvpair id="p" name="provides" value="unfencing"/></meta_attributes></primitive>',
    )
    assert requires(primitive("a") + device) is Requires.UNFENCING  # also of those that stand before the device
    assert requires(primitive("a") + FENCER) is Requires.FENCING


def test_the_score_of_a_set_goes_before_that_of_its_location() -> None:
    where = (
        '<rsc_location id="l" node="n1" score="5"><resource_set id="s" score="70"><resource_ref id="a"/></resource_set>'
        "</rsc_location>"
    )
    result = schedule(live_cib(primitive("a"), where), NOW)
    assert result.placement.scores_of(result.cluster.resource_by_id["a"])[result.cluster.node_by_name["n1"]] == 70


def test_an_unknown_loss_policy_is_no_licence_to_run_without_the_ticket() -> None:
    without = '<rsc_ticket id="t" rsc="a" ticket="T" loss-policy="nonsense"/>'
    root = live_cib(primitive("a"), without, status={1: history("a", ("start", 0, 0))})
    assert ("a_stop_0", "n1") in actions(root)


def test_only_ocf_agents_are_promoted() -> None:
    clone = (
        '<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>'
        '<primitive id="a" class="systemd" type="x"/></clone>'
    )
    cluster = unpack(live_cib(clone), NOW)
    assert "c" not in cluster.resource_by_id
    assert [message.code for message in cluster.messages] == ["clone-promotable"]


def test_a_guests_state_is_no_state_of_a_remote_node() -> None:
    """A guest has no fencing of its own, so `resource-discovery-enabled` applies there even though fencing is
    disabled.
    """
    host = primitive("vm", '<meta_attributes id="m"><nvpair id="p" name="remote-node" value="g"/></meta_attributes>')
    started = history("vm", ("start", 0, 0)) + history("g", ("start", 0, 0)).replace('type="Dummy"', 'type="remote"')
    root = live_cib(host + primitive("a"), nodes=1, status={1: started})
    state = etree.fromstring(remote_state("g"))
    state.append(
        etree.fromstring(
            '<transient_attributes id="g"><instance_attributes id="x"><nvpair id="y" '
            'name="resource-discovery-enabled" value="false"/></instance_attributes></transient_attributes>'
        )
    )
    root.find("status").append(state)
    assert not unpack(root, NOW).node_by_name["g"].discovery_enabled


def test_a_set_without_a_sequence_keeps_nobody_apart() -> None:
    def starts(sequential: str) -> int:
        apart = (
            f'<rsc_colocation id="c" score="-INFINITY"><resource_set id="s" sequential="{sequential}"><resource_ref id="a"/>'
            '<resource_ref id="b"/></resource_set></rsc_colocation>'
        )
        return len(
            [
                key
                for key, _ in actions(live_cib(primitive("a") + primitive("b"), apart, nodes=1))
                if key.endswith("start_0")
            ]
        )

    assert starts("false") == 2
    assert starts("true") == 1


def failed_start(digest: str) -> etree._Element:
    """Return a CIB with a start that failed often enough to ban the node, with the parameter digest `digest`."""
    root = live_cib(primitive("a"), nodes=1, status={1: history("a", ("start", 0, 1))})
    entry = root.find(".//lrm_rsc_op")
    entry.set("id", "a_last_failure_0")
    entry.set("op-digest", digest)
    return transient(root, 1, "fail-count-a#start_0", "INFINITY")


def test_a_fail_count_that_is_about_to_be_cleared_drives_nothing_away() -> None:
    assert ("a_start_0", "n1") in actions(failed_start("0" * 32))
    assert ("a_start_0", "n1") not in actions(failed_start(parameters_digest({})))


def test_history_of_a_resource_removed_while_failed_is_kept_until_it_is_stopped() -> None:
    ran = {1: history("gone", ("start", 0, 0), ("monitor", 10_000, 1))}
    done = actions(live_cib(primitive("a"), nodes=1, status=ran))
    assert ("gone_stop_0", "n1") in done
    assert ("gone_delete_0", "n1") not in done
