"""Tests that a repair of the fencing shortens no wait, and needs both the permission to fence and that of the ACLs."""

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.fencing.watchdog_fencing import self_fence_waits
from quorate.model.cib import options_at
from tests.build import attribute_set, device, op, operations
from tests.messages import has_message

from .arbitration_inputs_helpers import LOCK, WithArbiters
from .requests_helpers import change

ACLS = (
    '<acl_role id="power"><acl_permission id="p" kind="write" reference="bmc"/></acl_role>'
    '<acl_target id="alice"><role id="power"/></acl_target>'
)


def bmc(stop_timeout="90s", **values):
    return device("bmc", inside=operations(op("bmc", "stop", "0", timeout=stop_timeout)), **values)


def disk(letter_wait):
    return device("disk", "fence_quorate_disk", letter_wait=letter_wait)


def write(nodes, xml, section="resources", node="n1", user="root"):
    nodes.now += 1
    request = change(
        nodes.now, f"<configuration><{section}>{xml}</{section}></configuration>".encode(), "configuration"
    )
    nodes.give(node, ev.Asked(client=1, request=request, user=user, uid=0 if user == "root" else 1000))
    nodes.later(100)
    answers = (effect.answer for effect in nodes.effects[node] if isinstance(effect, fx.AnswerClient))
    return next(answer for answer in answers if answer.serial == request.serial)


@pytest.fixture
def nodes():
    """A split pair with watchdogs, in which n1 has the arbiter's vote."""
    nodes = WithArbiters(LOCK, watchdog_ms=15_000)
    nodes.feeders = dict.fromkeys(nodes.managers, 5_000)
    nodes.views((1, 2))
    options = {"have-watchdog": "true", "stonith-watchdog-timeout": "60s", "enable-acl": "true"}
    assert write(nodes, bmc() + disk(30_000)).rc == write(nodes, ACLS, "acls").rc == 0
    assert write(nodes, attribute_set("cluster_property_set", "cib-bootstrap-options", options), "crm_config").rc == 0
    nodes.words = {("n2", "lock"): None}
    nodes.views((1,), (2,))
    nodes.later(2_000)
    assert not nodes.managers["n1"].situation.rights.may_write
    return nodes


def test_a_new_watchdog_device_changes_neither_the_promise_nor_the_watchdogs_wait(nodes):
    def waits():
        manager = nodes.managers["n1"]
        return self_fence_waits(options_at(manager.state.cib, 0), manager.situation, manager.state.presence("n2"), "n2")

    before = waits()
    assert before.watchdog_ms >= 60_000 and before.promise_expires_at
    assert write(nodes, device("watchdog", "fence_watchdog", pcmk_host_list="n2", pcmk_reboot_timeout=1)).rc == 0
    assert waits() == before


@pytest.mark.parametrize(
    ("shorter", "longer"), [(bmc("30s"), bmc("120s")), (disk(1), disk(40_000))], ids=["stop", "pill"]
)
def test_a_wait_that_a_device_sets_can_only_be_lengthened(nodes, shorter, longer):
    assert has_message(write(nodes, shorter).message, "refusals.shortens-wait", node="n2")
    assert write(nodes, longer).rc == 0


def test_a_partition_that_may_not_fence_repairs_nothing(nodes):
    assert write(nodes, bmc(ip="new"), node="n2").rc == 106


def test_a_restricted_user_repairs_only_what_the_acls_allow(nodes):
    assert write(nodes, disk(40_000), user="alice").rc == 4
    assert write(nodes, bmc(ip="new"), user="alice").rc == 0
