"""Test what a node reads from the configuration about a systemd unit."""

from __future__ import annotations

import pytest

from quorate.model.cib import Cib
from quorate.model.cib.unit_context import UnitContext, find_unit_context

WEB = '<primitive id="web" class="systemd" type="web"/>'
OTHER = '<primitive id="other" class="systemd" type="other"/>'
ORDERED = '<meta_attributes id="m"><nvpair id="m-1" name="ordered" value="true"/></meta_attributes>'
SET = '<resource_set id="s"><resource_ref id="web"/><resource_ref id="other"/></resource_set>'


def read_context(resources, constraints="", more="", resource="web"):
    cib = Cib.parse(
        f'<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/><nodes/>'
        f"<resources>{resources}</resources><constraints>{constraints}</constraints>{more}</configuration><status/></cib>"
    )
    return find_unit_context(cib, resource)


def order(first, then, more=""):
    return f'<rsc_order id="o" first="{first}" then="{then}" {more}/>'


@pytest.mark.parametrize(
    ("resources", "constraints", "has_dependents"),
    [
        (WEB + OTHER, "", False),
        (f'<group id="g">{WEB}{OTHER}</group>', "", True),
        (f'<group id="g">{OTHER}{WEB}</group>', "", False),
        (WEB + OTHER, order("web", "other"), True),
        (WEB + OTHER, order("web", "other", 'kind="Optional"'), True),
        (WEB + OTHER, order("other", "web"), False),
        (WEB + OTHER, order("other", "web", 'first-action="stop"'), True),
        (WEB + OTHER, f'<rsc_order id="o">{SET}</rsc_order>', True),
        (WEB + OTHER, '<rsc_colocation id="c" rsc="other" with-rsc="web" score="INFINITY"/>', False),
        (f'<clone id="c"><group id="g">{WEB}</group></clone>{OTHER}', order("c", "other"), True),
        (f'<clone id="c">{WEB}</clone>', "", False),
        (f'<clone id="c">{ORDERED}{WEB}</clone>', "", True),
        (
            f'<template id="t" class="systemd" type="web"/><primitive id="web" template="t"/>{OTHER}',
            order("t", "other"),
            True,
        ),
    ],
)
def test_dependents_are_found(resources, constraints, has_dependents):
    assert read_context(resources, constraints).has_dependents == has_dependents


def test_an_order_counts_through_a_tag_and_for_an_instance():
    tags = '<tags><tag id="all"><obj_ref id="c"/></tag></tags>'
    assert read_context(f'<clone id="c">{WEB}</clone>{OTHER}', order("all", "other"), tags, "web:1").has_dependents


def test_timeouts_and_management_are_inherited():
    defaults = (
        '<rsc_defaults><meta_attributes id="r"><nvpair id="r-1" name="is-managed" value="false"/></meta_attributes></rsc_defaults>'
        '<op_defaults><meta_attributes id="d"><nvpair id="d-1" name="timeout" value="3min"/></meta_attributes></op_defaults>'
    )
    web = WEB.replace("/>", '><operations><op id="o" name="stop" interval="0" timeout="7s"/></operations></primitive>')
    expected = UnitContext(has_dependents=False, is_managed=False, start_timeout_ms=180_000, stop_timeout_ms=7000)
    assert read_context(web, more=defaults) == expected
    assert read_context(WEB).is_managed


def test_an_unknown_resource_may_have_dependents():
    assert read_context(OTHER).has_dependents
