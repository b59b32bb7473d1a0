"""Tests for which primitives `overlap=harmless` applies to."""

from __future__ import annotations

import pytest

from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.overlap import has_only_harmless_services, overlap_declarations
from tests.build import cib, clone, device, meta, primitive

ALWAYS = '<rule id="r" score="0"><date_expression id="d" operation="gt" start="2000-01-01"/></rule>'


def harmless(name, agent="ocf:heartbeat:nginx", **more):
    return primitive(name, meta(name, overlap="harmless", **more), agent)


def group(name, *members):
    return f'<group id="{name}">{meta(name, overlap="harmless")}{"".join(members)}</group>'


def verdict(resources, **more):
    declarations = overlap_declarations(cib(resources, **more).root)
    return set(declarations.harmless_ids), {
        refusal.object_id: refusal.message.code for refusal in declarations.refusals
    }


def test_a_primitive_inherits_it_unless_it_says_otherwise():
    template = (
        f'<template id="t" class="ocf" provider="heartbeat" type="nginx">{meta("t", overlap="Harmless")}</template>'
    )
    resources = (
        template
        + '<primitive id="templated" template="t"/>'
        + group("g", primitive("member"), primitive("excepted", meta("excepted", overlap="harmful")))
        + clone("c", primitive("cloned"), overlap="harmless")
        + primitive("misspelt", meta("misspelt", overlap="harmles"))
        + primitive("plain")
    )
    assert verdict(resources) == ({"templated", "member", "cloned"}, {})


@pytest.mark.parametrize(
    "agent",
    [
        "ocf:heartbeat:Filesystem",
        "ocf:linbit:drbd",
        "ocf:heartbeat:pgsql",
        "ocf:heartbeat:VirtualDomain",
        "ocf:quorate:lock",
        "systemd:postgresql@15-main",
        "systemd:postgresql-16.service",
        "systemd:srv-data.mount",
        "lsb:mysql",
    ],
)
def test_it_is_refused_for_a_member_that_holds_data(agent):
    resources = group("g", primitive("web"), primitive("data", agent=agent))
    assert verdict(resources) == ({"web"}, {"data": "overlap.holds-data"})


@pytest.mark.parametrize(
    ("resources", "code"),
    [
        (clone("c", harmless("x"), promotable="true"), "overlap.promotable"),
        (f'<master id="c">{harmless("x")}</master>', "overlap.promotable"),
        (harmless("x", remote_node="guest"), "overlap.guest"),
        (harmless("x", "stonith:fence_x"), "overlap.fence-device"),
        (primitive("x", meta("x", overlap="harmless").replace("<nvpair", ALWAYS + "<nvpair")), "overlap.has-rule"),
        (
            group("g", primitive("x", meta("x", overlap="harmful").replace("<nvpair", ALWAYS + "<nvpair"))),
            "overlap.has-rule",
        ),
    ],
)
def test_other_refusals(resources, code):
    assert verdict(resources) == (set(), {"x": code})


def test_it_has_no_effect_in_the_defaults():
    defaults = f"<rsc_defaults>{meta('defaults', overlap='harmless')}</rsc_defaults>"
    assert verdict(primitive("x"), sections=defaults) == (set(), {"rsc_defaults": "overlap.in-defaults"})


def test_a_cluster_has_only_harmless_services_if_no_other_service_exists():
    assert has_only_harmless_services(cib(harmless("x") + device("power")).root)
    assert not has_only_harmless_services(cib(harmless("x") + primitive("y")).root)
    assert not has_only_harmless_services(cib("").root)


def test_no_node_promises_to_reset_itself_for_a_harmless_service():
    document = cib(harmless("x") + harmless("strict", requires="quorum") + harmless("data", "ocf:heartbeat:Filesystem"))
    assert [fencing_needs(document).is_exempt(name) for name in ("x", "strict", "data")] == [True, False, False]


@pytest.mark.parametrize("source", ["template", "set", "pair", "rule"])
def test_a_requirement_counts_wherever_it_comes_from(source):
    pair = '<nvpair id="strict-pair" name="requires" value="fencing"/>'
    template = (
        f'<template id="t" class="ocf" provider="heartbeat" type="nginx">'
        f'<meta_attributes id="strict">{pair}</meta_attributes></template>'
    )
    inside = {
        "set": '<meta_attributes id-ref="strict"/>',
        "pair": '<meta_attributes id="own"><nvpair id-ref="strict-pair"/></meta_attributes>',
        "rule": f'<meta_attributes id="own">{ALWAYS}{pair.replace("strict", "own")}</meta_attributes>',
    }
    service = (
        f'<primitive id="x" template="t">{meta("x", overlap="harmless")}</primitive>'
        if source == "template"
        else primitive("x", inside[source] + meta("x", overlap="harmless"))
    )
    assert not fencing_needs(cib(template + service)).is_exempt("x")
