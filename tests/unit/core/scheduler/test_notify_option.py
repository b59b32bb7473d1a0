"""Tests of the places in which the option `notify` counts."""

import pytest

from quorate.core.scheduler import schedule
from quorate.model.cib.digests import operation_digest
from tests.build import NOW, clone, live_cib, meta, primitive
from tests.unit.core.scheduler.connections_helpers import DEVICE, OURS
from tests.unit.core.scheduler.under_way_helpers import Plan

NOTIFYING = primitive("web", meta("web", notify="true"))
TEMPLATE = f'<template id="t" class="ocf" provider="pacemaker" type="Dummy">{meta("t", notify="true")}</template>'


def plan_bundle(inside):
    bundle = f'<bundle id="b"><podman image="x"/><network control-port="3124"/>{inside}</bundle>'
    return Plan(live_cib(DEVICE + TEMPLATE + bundle, options=OURS))


@pytest.mark.parametrize(
    ("inside", "is_notified"),
    [
        (NOTIFYING, True),
        ('<primitive id="web" template="t"/>', True),
        (meta("b", notify="false") + NOTIFYING, True),
        (meta("b", notify="true") + primitive("web", meta("web", notify="false")), True),
        (primitive("web"), False),
    ],
)
def test_a_bundle_notifies_if_it_or_its_primitive_asks_for_that(inside, is_notified):
    plan = plan_bundle(inside)
    assert any(action.operation == "notify" and action.node for action in plan.actions) == is_notified
    (start,) = (action for action in plan.actions if (action.resource, action.operation) == ("web", "start"))
    assert start.attributes["CRM_meta_notify"] == str(is_notified).lower()


def test_notifications_change_no_digest_of_a_bundle():
    def list_digests(inside):
        starts = [action for action in plan_bundle(inside).actions if action.operation == "start" and action.node]
        return {start.key: operation_digest(start.attributes, interval_ms=0) for start in starts}

    assert list_digests(NOTIFYING) == list_digests(primitive("web"))


@pytest.mark.parametrize(
    ("resources", "owners"),
    [
        (clone("c", NOTIFYING), ["web"]),
        (clone("c", f'<group id="g">{meta("g", notify="true")}{primitive("web")}</group>'), ["g"]),
        (clone("c", NOTIFYING, notify="true"), []),
        (f'<bundle id="b"><podman image="x"/><network control-port="3124"/>{NOTIFYING}</bundle>', []),
        (NOTIFYING, []),
    ],
)
def test_the_option_is_reported_where_a_clone_ignores_it(resources, owners):
    messages = schedule(live_cib(resources, options=OURS), NOW).messages
    assert [message.object_id for message in messages if message.code == "clone-notify"] == owners
