"""`quorate explain` names what stops a resource, even if that is another resource, and a change that brings it back."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools.explain import command
from tests.build import NOW, meta, primitive

from .explain_helpers import asked, attributes, scenario, told
from .explain_way_out_helpers import failed, histories


def remedies(root: object, name: str, node: str | None = None) -> list[tuple[str | None, tuple[str, ...]]]:
    return [(move.remedy, move.target_nodes) for move in asked(root, name, node)[1]]  # type: ignore[arg-type]


def test_an_instance_that_has_failed_too_often_has_a_reason_and_a_cleanup() -> None:
    clone = f'<clone id="c">{primitive("d", meta("d", migration_threshold="1"))}</clone>'
    there = histories(1, d=("monitor", 7, 10_000)) + attributes(1, fail_count_d__monitor_10000="1")
    root = scenario(clone, status={1: there, 2: histories(2, d=("start", 0, 0))})
    output = told(root, "c")
    assert (
        output.count("monitor of d failed on n1: not running (exit code 7): it says why") == 2
        and "1 failure, and migration-threshold is 1" in output
    )
    assert remedies(root, "c")[0] == ("crm resource cleanup c n1", ("n1", "n2"))


def test_a_wrong_parameter_closes_a_node_to_all_instances_by_name() -> None:
    clone = f'<clone id="c">{meta("c", promotable="true")}{primitive("d")}</clone>'
    root = scenario(clone, status={1: failed(1, "d", rc=2), 2: histories(2, d=("start", 0, 0))})
    output = told(root, "c")
    assert (
        "start of d failed on n1: invalid parameter (exit code 2): it says why" in output
        and "crm resource cleanup c n1" in output
    )


def test_a_resource_stopped_by_on_fail_is_explained() -> None:
    monitor = '<operations><op id="o" name="monitor" interval="10s" on-fail="stop"/></operations>'
    root = scenario(primitive("s", monitor), status={1: histories(1, s=("monitor", 7, 10_000))})
    assert "does not run: on-fail=stop keeps s stopped after its failure\n" in told(root, "s")
    assert remedies(root, "s") == [("crm resource cleanup s n1", ("n1",))]


def test_a_blocked_resource_is_freed_where_it_is() -> None:
    root = scenario(primitive("b"), status={1: histories(1, b=("stop", 1, 0))})
    _, moves = asked(root, "b")
    assert [(move.remedy, move.target_nodes, move.unblocks) for move in moves] == [
        ("crm resource cleanup b n1", ("n1",), True)
    ]
    root = scenario(primitive("u", meta("u", is_managed="false")), status={1: histories(1, u=("start", 0, 0))})
    assert [(move.subject, move.unblocks) for move in asked(root, "u")[1]][0] == ("is-managed=true of u", True)


def test_a_node_that_a_failure_has_closed_is_opened_by_a_cleanup() -> None:
    root = scenario(primitive("mail"), status={1: histories(1, mail=("start", 0, 0)), 2: failed(2, "mail")})
    for node in (None, "n2"):
        move = asked(root, "mail", node)[1][0]
        assert (move.remedy, move.target_nodes, move.reopened_nodes) == (
            "crm resource cleanup mail n2",
            ("n1",),
            ("n2",),
        )
    assert "-> n1; n2 would be open to it again" in told(root, "mail")


NOWHERE = (
    '<rsc_location id="only-n1" rsc="db"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" operation="ne" '
    'value="n9"/></rule></rsc_location>'
)


def test_a_member_of_a_group_names_the_ban_on_its_group() -> None:
    root = scenario(f'<group id="db">{primitive("fs")}{primitive("pgsql")}</group>', NOWHERE)
    assert "it needs fs, and that does not run: constraints keep fs from every node that is available: only-n1" in told(
        root, "pgsql"
    )
    lifted = "somebody has set this ban: ask why before you lift it: crm configure delete only-n1"
    assert remedies(root, "pgsql") == remedies(root, "db") == [(lifted, ("n1",))]


def test_the_last_member_of_a_group_names_the_one_that_is_down() -> None:
    group = f'<group id="g">{primitive("d1")}{primitive("d2")}{primitive("d3")}</group>'
    root = scenario(group, status={1: failed(1, "d2"), 2: failed(2, "d2")})
    output = told(root, "d3")
    assert (
        "it needs d2, and that does not run: d2 has failed on every node that is available: start of d2 failed on n1: error (exit code 1)"
        in output
    )
    assert "crm resource cleanup d2 n1" in output


def test_a_dependent_of_a_failed_resource_gets_its_cleanup_and_keeps_its_constraint() -> None:
    root = scenario(
        primitive("store") + primitive("web"),
        '<rsc_colocation id="with" rsc="web" with-rsc="store" score="INFINITY"/>',
        status={1: failed(1, "store"), 2: failed(2, "store")},
    )
    assert "it needs store, and that does not run: store has failed on every node that is available" in told(
        root, "web"
    )
    assert remedies(root, "web") == [(f"crm resource cleanup store n{n}", (f"n{n}",)) for n in (1, 2)]


def test_an_option_that_nobody_has_set_is_not_blamed() -> None:
    root = scenario(primitive("a"))
    option = root.find(".//nvpair[@name='fencing-enabled']")
    assert option is not None
    option.set("value", "true")
    output = told(root, "a")
    assert "does not run: no fencing device is configured" in output and "is-managed" not in output
    assert "if there were a fence device -> n1" in output


def test_a_failure_that_affects_all_nodes_is_shown_once() -> None:
    output = told(scenario(primitive("a"), status={2: failed(2, "a", rc=6)}), "a")
    assert (
        "does not run: start of a failed on n2: not configured (exit code 6): it says why (this counts for all nodes)\n"
        in output
    )


def test_two_causes_have_two_remedies() -> None:
    root = scenario(primitive("a", meta("a", target_role="Stopped")), status={1: failed(1, "a"), 2: failed(2, "a")})
    output = told(root, "a")
    assert "these together would, to n2:\n  * if target-role=Started of a were set\n" in output
    assert output.endswith("crm resource cleanup a n2")


@pytest.mark.parametrize(
    ("rc", "first"),
    [
        (
            2,
            "if this were fixed: start of a failed on n1: invalid parameter (exit code 2): it says why; "
            "and then the failures of a on n1 were cleaned up",
        ),
        (1, "if the cause of the failures of a on n1 were fixed, and then they were cleaned up"),
    ],
)
def test_a_failure_that_comes_again_names_its_cause_first(rc: int, first: str) -> None:
    root = scenario(primitive("a"), status={1: failed(1, "a", rc=rc), 2: failed(2, "a", rc=rc)})
    assert f"What would change where a is:\n  * {first} -> n1\n" in told(root, "a")


def test_an_automatic_retry_is_shown_with_its_time() -> None:
    timeout = meta("a", failure_timeout="300s")
    root = scenario(primitive("a", timeout), status={1: failed(1, "a"), 2: failed(2, "a")})
    for node, at in (("1", NOW - 60), ("2", NOW - 50)):
        attributes_of = root.find(f".//transient_attributes[@id='{node}']/instance_attributes")
        assert attributes_of is not None
        etree.SubElement(attributes_of, "nvpair", id=f"last-{node}", name="last-failure-a#start_0", value=str(at))
    assert "What would change where a is:\n  * automatically, in 4 minutes -> n1\n" in told(root, "a")


def test_the_command_that_lifts_a_ban_is_named() -> None:
    output = told(
        scenario(primitive("a"), '<rsc_location id="cli-ban-a-on-n1" rsc="a" node="n1" score="-INFINITY"/>'), "a"
    )
    assert "somebody has set this ban: ask why before you lift it: crm resource clear a\n" in output


def test_nothing_is_reported_as_running_on_a_lost_node() -> None:
    root = scenario(
        primitive("a") + '<primitive id="power" class="stonith" type="fence_x"/>',
        status={2: histories(2, a=("stop", 1, 0))},
    )
    option, state = root.find(".//nvpair[@name='fencing-enabled']"), root.find(".//node_state[@uname='n2']")
    assert option is not None and state is not None
    option.set("value", "true")
    for name, value in {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "member"}.items():
        state.set(name, value)
    output = command.format_explanation(root, NOW, "a", None, False)
    assert output.startswith("a: was Started on n2, which is lost; will be Started on n1\n")
    assert "--cleanup" not in output  # the lost node cannot report whether it still runs
    assert "were higher by" not in output and "put in standby" not in output  # no preference helps before the fencing


def test_a_connection_that_waits_before_it_is_tried_again_says_so() -> None:
    interval = (
        '<instance_attributes id="i"><nvpair id="r" name="reconnect_interval" value="60s"/></instance_attributes>'
    )
    far = f'<primitive id="far" class="ocf" provider="pacemaker" type="remote">{interval}</primitive>'
    root = scenario(far, status={1: histories(1, far=("monitor", 1, 10_000))})
    for entry in root.iter("lrm_rsc_op"):
        entry.set("last-rc-change", str(NOW - 5))
    output = told(root, "far")
    assert "does not run: the connection to far has failed, and is tried again after its reconnect_interval\n" in output
    assert "  * automatically, in 55 s -> n1\n" in output


def test_a_node_that_only_the_rest_of_its_group_keeps_it_from_is_not_called_impossible() -> None:
    assert "n2: not possible, score -INFINITY\n    - colocated with a" in told(
        scenario(f'<group id="g">{primitive("a")}{primitive("b")}</group>'), "b"
    )


@pytest.mark.parametrize("owner", ["c", "g", "dlm"])
@pytest.mark.parametrize(
    ("option", "value", "remedy"),
    [("target-role", "Stopped", "Started"), ("is-managed", "false", "true"), ("maintenance", "true", "false")],
)
def test_an_inherited_setting_is_changed_where_it_is_written(owner: str, option: str, value: str, remedy: str) -> None:
    sets = {"c": "", "g": "", "dlm": "", owner: meta(owner, **{option: value})}
    root = scenario(
        f'<clone id="c">{sets["c"]}<group id="g">{sets["g"]}{primitive("dlm", sets["dlm"])}</group></clone>'
    )
    action = f"start {owner}" if option == "target-role" else f"meta {owner} set {option} {remedy}"
    assert remedies(root, "dlm") == [(f"crm resource {action}", ("n1", "n2"))]
