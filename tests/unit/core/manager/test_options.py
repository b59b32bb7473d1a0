"""Tests that every cluster option has a reader, and that all readers get the same value however it is spelt."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

import quorate
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller import Controller
from quorate.core.fencing.machine import Fencer
from quorate.core.manager.option_dates import OPTION_CHANGE_TIMER
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import unpack
from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib, options_at
from quorate.model.dates.time import format_utc_moment
from quorate.model.dates.zones import LocalTime, fixed_zone
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.options import CLUSTER_OPTIONS, DEFAULT_CLUSTER_OPTIONS, ClusterOptions, Option, ValueKind
from quorate.model.options.reading import field_name

from .arbitration_inputs_helpers import WithArbiters

SOURCE = Path(quorate.__file__).parent
COPIES = SOURCE / "core/scheduler/configuration/options.py"
_COPY = re.compile(r"^ +(\w+)=options\.(\w+),$", re.MULTILINE)
NOON = 1_800_000_000  # an arbitrary wall-clock time


def cib_with(name: str, value: str, rule: str = "") -> Cib:
    cib = Cib.empty()
    options = etree.fromstring(f'<cluster_property_set id="cib-bootstrap-options">{rule}</cluster_property_set>')
    etree.SubElement(options, "nvpair", {"id": "o", "name": name, "value": value})
    cib.configuration[0].append(options)
    cib.invalidate_caches()
    return cib


def read_everywhere(cib: Cib, now: int = NOON) -> ClusterOptions:
    """Return the options, after checking that the scheduler, the controller and the fencer all read the same."""
    state = ReplicatedState(cib=cib)
    controller, fencer = Controller("n1", grace_ms=1, token_ms=1, fencer=Fencer("n1")), Fencer("n1")
    controller._wall.set(now, 0)
    fencer._wall.set(now, 0)
    options = options_at(cib, now)
    assert (
        controller.options(state)
        == fencer._requester._options(state)
        == unpack(cib.copy().root, now).options
        == options
    )
    return options


ODD = {
    ValueKind.BOOLEAN: ("true", "TRUE", "Yes", "on", "y", "1", "false", "OFF", "n", "0", "ture", "", " true", "2"),
    ValueKind.TIME: ("0", "30", "30s", "5min", "PT1M", "100ms", "soon", "", "-5", "s"),
    ValueKind.INTEGER: ("0", "7", "-1", "+3", "many", "", "1.5"),
    ValueKind.SCORE: ("0", "-7", "INFINITY", "-INFINITY", "+infinity", "glue", ""),
    ValueKind.STRING: ("", "x"),
}


def spellings(option: Option) -> tuple[str, ...]:
    if option.kind is not ValueKind.SELECT:
        return ODD[option.kind]
    words = (*option.values, *(word for word, _ in option.synonyms))
    return tuple(form for word in words for form in (word, word.upper(), word.title(), word + "x", " " + word)) + ("",)


@pytest.mark.parametrize("option", CLUSTER_OPTIONS, ids=lambda option: option.name)
def test_all_readers_agree_however_it_is_spelt(option: Option) -> None:
    for name in option.names:
        for text in spellings(option):
            value = getattr(read_everywhere(cib_with(name, text)), field_name(option))
            try:
                assert value == option.parse(text)
            except ValueError:
                assert value == option.default_value, f"{name}={text!r}"


@given(st.sampled_from(CLUSTER_OPTIONS), st.text(st.characters(codec="ascii", exclude_categories=["Cc"]), max_size=8))
def test_any_text_gives_a_valid_value_or_the_default(option: Option, text: str) -> None:
    options = read_everywhere(cib_with(option.name, text))
    assert all(
        getattr(options, name) == getattr(DEFAULT_CLUSTER_OPTIONS, name)
        for name in options.__struct_fields__
        if name != field_name(option)
    )


@pytest.mark.parametrize(
    ("name", "text", "field", "value"),
    [
        ("stonith-enabled", "ture", "stonith_enabled", True),
        ("stonith-enabled", "No", "stonith_enabled", False),
        ("no-quorum-policy", "Freeze", "effective_no_quorum_policy", "freeze"),
        ("no-quorum-policy", "Suicide", "effective_no_quorum_policy", "suicide"),
        ("no-quorum-policy", "frezee", "effective_no_quorum_policy", "stop"),
        ("maintenance-mode", "ON", "maintenance_mode", True),
        ("cluster-recheck-interval", "soon", "cluster_recheck_interval_ms", 900_000),
    ],
)
def test_values_are_read_as_pacemaker_reads_them(name: str, text: str, field: str, value: object) -> None:
    """The expected values are those of crm_simulate and crm_verify in Pacemaker 2.1.5."""
    assert getattr(read_everywhere(cib_with(name, text)), field) == value


def test_options_under_a_date_rule_apply_everywhere_and_only_at_that_time() -> None:
    until = '<rule id="r" score="INFINITY"><date_expression id="e" operation="lt" end="2027-01-15 08:00:00Z"/></rule>'
    cib = cib_with("maintenance-mode", "true", until)
    assert read_everywhere(cib, NOON - 1).maintenance_mode
    assert not read_everywhere(cib, NOON).maintenance_mode
    assert read_everywhere(cib, NOON - 1).maintenance_mode, "what was read is of its time"


_OPTIONS = re.compile(r"(^|[._])options(_at)?(\(.*\))?$")


@cache
def attributes_read() -> tuple[frozenset[str], frozenset[str]]:
    """Return the option fields that the source reads from something called options, and the copies of them that it
    reads. The option tables and the copying itself do not count.
    """
    fields, copies = set(ClusterOptions.__struct_fields__), set(copied().values())
    mention = re.compile(rf"\.(?:{'|'.join(sorted(fields | copies))})\b")
    of_options, of_anything = set(), set()
    for path in SOURCE.rglob("*.py"):
        if path.parent.name == "options" and path.name != "reading.py":
            continue
        text = path.read_text()
        if mention.search(text) is None:
            continue
        tree = ast.parse(_COPY.sub("", text) if path == COPIES else text)
        for node in ast.walk(tree):
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Load):
                if node.attr in copies:
                    of_anything.add(node.attr)
                if node.attr in fields and (path.name == "reading.py" or _OPTIONS.search(ast.unparse(node.value))):
                    of_options.add(node.attr)
    return frozenset(of_options), frozenset(of_anything)


@cache
def copied() -> dict[str, str]:
    """Map each option that the scheduler copies into the `Cluster` to its name there."""
    return {option: copy for copy, option in _COPY.findall(COPIES.read_text())}


@pytest.mark.parametrize("option", CLUSTER_OPTIONS, ids=lambda option: option.name)
def test_an_option_that_is_documented_has_a_reader(option: Option) -> None:
    of_options, of_anything = attributes_read()
    field = field_name(option)
    has_reader = field in of_options or copied().get(field) in of_anything
    assert has_reader, (
        f"nothing reads {option.name}: read `options.{field}` where it has its effect (docs/dev/extending.md), or remove its row"
    )


def test_each_row_is_a_field() -> None:
    rows, fields = {field_name(option) for option in CLUSTER_OPTIONS}, set(ClusterOptions.__struct_fields__)
    missing, left = sorted(rows - fields), sorted(fields - rows)
    assert not missing, "add these fields to ClusterOptions in src/quorate/model/options/reading.py"
    assert not left, "these fields of ClusterOptions have no row in src/quorate/model/options/cluster.py"


def test_a_misspelt_boolean_does_not_disable_fencing() -> None:
    """The cluster has a lock arbiter and no watchdog. Waiting proves nothing while fencing is enabled, and `ture`
    leaves it enabled.
    """
    waiting_nodes = {}
    for value in ("ture", "true", "false"):
        nodes = WithArbiters(Arbiter(name="lock", kind="lock"))
        nodes.feeders = {"n1": 0, "n2": 0}
        nodes.views((1, 2))
        xml = (
            f'<crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="s" name="stonith-enabled" value="{value}"/>'
            "</cluster_property_set></crm_config>"
        )
        change = protocol.CibChange(
            serial=1, request="q", kind="modify", section="crm_config", xml=xml.encode(), allow_create=True
        )
        assert nodes.ask("n1", change).rc == 0
        nodes.views((1,), (2,))
        nodes.later(600)
        assert nodes.rights("n1").may_fence
        waiting_nodes[value] = [name for name, _ in nodes.managers["n1"].situation.self_fence_waits_ms]
    assert waiting_nodes == {"ture": [], "true": [], "false": ["n2"]}


def test_a_date_rule_changes_an_option_without_any_other_event() -> None:
    nodes = WithArbiters(Arbiter(name="lock", kind="lock"))
    nodes.views((1, 2))
    wall = 1_700_000_000  # when these nodes started
    end = format_utc_moment(wall + 60)
    xml = (
        '<crm_config><cluster_property_set id="tonight" score="5"><rule id="r" score="INFINITY"><date_expression id="e" '
        f'operation="lt" end="{end}"/></rule><nvpair id="p" name="no-quorum-policy" value="freeze"/>'
        "</cluster_property_set></crm_config>"
    )
    change = protocol.CibChange(
        serial=1, request="q", kind="modify", section="crm_config", xml=xml.encode(), allow_create=True
    )
    assert nodes.ask("n1", change).rc == 0
    for name in ("n1", "n2"):
        assert nodes.rights(name).policy == "freeze"
        timers = [
            effect
            for effect in nodes.effects[name]
            if isinstance(effect, fx.SetTimer) and effect.name == OPTION_CHANGE_TIMER
        ]
        assert [(timer.at - nodes.now) // SECOND for timer in timers] == [60]
        nodes.now = timers[0].at
        nodes.give(name, ev.WallClock(wall_time=wall + 60))
        nodes.give(name, ev.TimerFired(name=OPTION_CHANGE_TIMER))
        assert nodes.rights(name).policy == "stop"
        nodes.now -= 60 * SECOND


def test_the_same_second_in_two_time_zones_is_read_differently() -> None:
    rule = '<rule id="r" score="0"><date_expression id="e" operation="lt" end="2027-01-15 09:00:00"/></rule>'
    cib = cib_with("maintenance-mode", "true", rule)
    east = LocalTime(NOON, fixed_zone(2 * 3600))  # 10 o'clock there, 8 o'clock in UTC
    assert [options_at(cib, now).maintenance_mode for now in (NOON, east, NOON)] == [True, False, True]
