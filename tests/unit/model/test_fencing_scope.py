"""Tests which differences between two configurations count as changes of only the fencing."""

from __future__ import annotations

import pytest

from quorate.model.cib import Cib
from quorate.model.fencing.scope import changes_only_fencing
from tests.build import cib, clone, device, meta, parameters, primitive

WEB, BMC, NEW_BMC = primitive("web"), device("bmc", password="old"), device("bmc", password="new")
LOGIN = '<instance_attributes id-ref="bmc-parameters"/>'
PASSWORD = '<instance_attributes id="own"><nvpair id-ref="bmc-password"/></instance_attributes>'
LEVEL = '<fencing-topology><fencing-level id="l" target="n2" index="1" devices="bmc"/></fencing-topology>'
PLAIN = cib(WEB + BMC)


def ban(subject: str) -> str:
    return f'<rsc_location id="ban" {subject} node="n1" score="-INFINITY"/>'


def tag(*ids: str) -> str:
    references = "".join(f'<obj_ref id="{id}"/>' for id in ids)
    return f'<tags><tag id="t">{references}</tag></tags>'


def group(*members: str) -> str:
    return f'<group id="g">{"".join(members)}</group>'


def template(agent_class: str) -> str:
    return f'<template id="t" class="{agent_class}" type="x">{parameters("bmc", password="old")}</template>'


def new_password(resources: str) -> tuple[Cib, Cib]:
    return cib(resources), cib(resources.replace('"old"', '"new"'))


FENCING = {
    "a parameter": new_password(WEB + BMC),
    "a device": (cib(WEB), cib(BMC + WEB)),
    "a clone of a device": (PLAIN, cib(WEB + clone("c", group(BMC)), ban('rsc="c"'))),
    "a device among services": new_password(group(BMC, WEB)),
    "a template": new_password(template("stonith") + '<primitive id="bmc" template="t"/>'),
    "a set that devices share": new_password(BMC + device("pdu", inside=LOGIN)),
    "a set in an unused template": new_password(template("lsb") + device("pdu", inside=LOGIN)),
    "a level": (PLAIN, cib(WEB + BMC, sections=LEVEL)),
    "a ban": (PLAIN, cib(WEB + BMC, ban('rsc="bmc"'))),
    "a ban by pattern": (PLAIN, cib(WEB + BMC, ban('rsc-pattern="^bm"'))),
    "a ban by tag": (PLAIN, cib(WEB + BMC, ban('rsc="t"'), sections=tag("bmc"))),
    "an empty section": (PLAIN, cib(WEB + NEW_BMC, sections="<tags/>")),
}
AFTER_TAG = '<rsc_order id="o" first="t" then="web"/>'
MORE = {
    "a service": (PLAIN, cib(NEW_BMC)),
    "an option": (PLAIN, cib(WEB + NEW_BMC, options={"stonith-enabled": "false"})),
    "a node": (PLAIN, cib(WEB + NEW_BMC, nodes=1)),
    "a default": (PLAIN, cib(WEB + BMC, sections=f"<rsc_defaults>{meta('d', requires='quorum')}</rsc_defaults>")),
    "a service becomes a device": (PLAIN, cib(device("web") + BMC)),
    "a device joins services": (cib(group(WEB) + BMC), cib(group(BMC, WEB))),
    "a set that a service shares": new_password(BMC + primitive("web", LOGIN)),
    "a pair that a service shares": new_password(BMC + primitive("web", PASSWORD)),
    "a set in a service's template": new_password(
        template("lsb") + device("pdu", inside=LOGIN) + '<primitive id="web" template="t"/>'
    ),
    "a pattern that matches a service": (PLAIN, cib(WEB + BMC, ban('rsc-pattern="b"'))),
    "an inverted pattern": (PLAIN, cib(WEB + BMC, ban('rsc-pattern="!bmc"'))),
    "a colocation": (PLAIN, cib(WEB + BMC, '<rsc_colocation id="c" rsc="web" with-rsc="bmc" score="1"/>')),
    "a tag that a service waits for": (
        cib(WEB + BMC + device("pdu"), AFTER_TAG, sections=tag("bmc")),
        cib(WEB + BMC + device("pdu"), AFTER_TAG, sections=tag("pdu")),
    ),
    "a guest node": (PLAIN, cib(WEB + device("bmc", inside=meta("bmc", remote_node="guest")))),
}


@pytest.mark.parametrize("case", [*FENCING, *MORE])
def test_a_change_and_its_reversal_are_judged_by_what_they_affect(case: str) -> None:
    before, after = (FENCING | MORE)[case]
    assert before.serialize() != after.serialize()
    assert changes_only_fencing(before, after) is changes_only_fencing(after, before) is (case in FENCING)
