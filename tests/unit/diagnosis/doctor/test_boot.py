"""Tests which resources may start at boot, and what the doctor says about nodes that it could not ask."""

from __future__ import annotations

import pytest

from quorate.diagnosis.doctor.boot import find_boot_conflicts
from quorate.model.boot import BootFacts, BootUnit
from quorate.model.state.fencings import FencingAttempts
from quorate.model.words import in_words
from tests.messages import has_message

from .clusters import NOW, WEB, diagnosed, facts, pair_cib, tried

APP = '<primitive id="app" class="systemd" type="shop"/>'
CLONE = f'<clone id="all">{APP}</clone>'
ENABLED = BootFacts(units={"shop.service": BootUnit(is_enabled=True)})


def with_meta(tag: str, name: str, value: str) -> str:
    return f'<{tag} id="all"><meta_attributes id="m"><nvpair id="p" name="{name}" value="{value}"/></meta_attributes>{APP}</{tag}>'


@pytest.mark.parametrize(
    ("resources", "constraints", "nodes"),
    [
        (APP, "", "n1 n2"),
        (APP.replace("systemd", "lsb").replace("shop", "/etc/init.d/shop"), "", "n1 n2"),
        ('<template id="t" class="service" type="shop"/><primitive id="app" template="t"/>', "", "n1 n2"),
        (APP.replace("shop", "other"), "", ""),
        (with_meta("group", "is-managed", "false"), "", ""),
        (with_meta("group", "maintenance", "true"), "", "n1 n2"),
        (CLONE, "", ""),
        (CLONE + WEB, '<rsc_colocation id="c" rsc="web" with-rsc="all" score="INFINITY"/>', ""),
        (CLONE + WEB, '<rsc_order id="c" first="web" then="all"/>', "n1 n2"),
        (CLONE, '<rsc_location id="c" rsc="all" node="n2" score="-INFINITY"/>', "n2"),
        (with_meta("clone", "clone-max", "1"), "", "n1 n2"),
        (f'<clone id="all"><group id="g">{WEB}{APP}</group></clone>', "", "n1 n2"),
    ],
)
def test_a_unit_may_start_at_boot_only_where_it_always_runs(resources: str, constraints: str, nodes: str) -> None:
    conflicts = find_boot_conflicts(pair_cib(resources, constraints=constraints), NOW, {"n1": ENABLED, "n2": ENABLED})
    assert [node for conflict in conflicts for node in conflict.nodes] == nodes.split()


def test_the_advice_never_disables_the_cluster() -> None:
    units = {"shop.service": BootUnit(pulled_in_by=("quorate.service",)), "quorate.service": BootUnit(is_enabled=True)}
    (conflict,) = find_boot_conflicts(pair_cib(APP), NOW, {"n1": BootFacts(units=units)})
    assert not conflict.command and has_message(in_words(conflict.message), "boot.remove-dependency")


def test_a_node_that_was_fenced_by_an_absent_peer_is_not_called_untested() -> None:
    (unknown,) = diagnosed(facts(fencing_attempts={}, unasked_nodes=("n2",))).findings
    assert has_message(in_words(unknown.problem), "doctor.fencing-unknown", others="n2")
    (untested,) = diagnosed(facts(fencing_attempts=tried(n2=FencingAttempts()), unasked_nodes=("n2",))).findings
    assert has_message(in_words(untested.problem), "doctor.fencing-untested-race", nodes="n2")
