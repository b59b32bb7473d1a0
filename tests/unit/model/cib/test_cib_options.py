"""Tests that each option is declared once, is typed, and is found by all its names. Also covers reports and
exit codes.
"""

from __future__ import annotations

import re
import shutil
import subprocess

import pytest
from lxml import etree

from generators.options_page import reference_page
from quorate.model import options
from quorate.model.cib import Cib, apply, options_at
from quorate.model.cib.nvpairs import cluster_options_location, set_pair
from quorate.model.options import (
    CLUSTER_OPTIONS,
    CLUSTER_OPTIONS_BY_NAME,
    FENCING_OPTIONS,
    OPERATION_OPTIONS,
    OPERATION_OPTIONS_BY_NAME,
    RESOURCE_OPTIONS,
    RESOURCE_OPTIONS_BY_NAME,
    check_cluster_options,
    option_value,
)
from quorate.model.options.resource import FENCE_ACTION_OPTIONS
from quorate.model.reports import EXIT_DESCRIPTIONS, Diagnostic, ExitCode, Location, exit_description, exit_name
from tests import REPO_ROOT
from tests.messages import has_message

TABLES = (CLUSTER_OPTIONS, RESOURCE_OPTIONS, OPERATION_OPTIONS, FENCING_OPTIONS)


def with_options(**pairs: str) -> Cib:
    cib = Cib.empty("3.20.1")
    for name, value in pairs.items():
        assert apply(cib, set_pair(cib, cluster_options_location(), name.replace("_", "-"), value)).rc == 0
    return cib


@pytest.mark.parametrize("table", TABLES)
def test_names_are_unique_and_defaults_are_valid(table: tuple[options.Option, ...]) -> None:
    names = [name for option in table for name in option.names]
    assert len(names) == len(set(names))
    for option in table:
        assert option.summary and not option.summary.endswith(".")
        assert option.default is None or option.default_value is not None
        assert all(value in option.values for _, value in option.synonyms)


def test_options_are_read_as_values_of_their_type() -> None:
    cib = with_options(stonith_enabled="no", dc_deadtime="2min", batch_limit="7", no_quorum_policy="Suicide")
    options = options_at(cib, 0)
    assert (options.stonith_enabled, options.dc_deadtime_ms, options.batch_limit) == (False, 120_000, 7)
    assert (options.no_quorum_policy, options.effective_no_quorum_policy) == (
        "fence",
        "stop",
    )  # without fencing nobody can be fenced
    assert (options.symmetric_cluster, options.node_health_red, options.cluster_name) == (True, -1_000_000, None)


def test_newer_names_win_and_older_ones_count_last() -> None:
    option = CLUSTER_OPTIONS_BY_NAME["stonith-enabled"]
    assert option is CLUSTER_OPTIONS_BY_NAME["fencing-enabled"]
    assert option_value(option, {"fencing-enabled": "false", "stonith-enabled": "true"}) is False
    assert option_value(option, {"stonith_enabled": "false"}) is False
    assert option_value(RESOURCE_OPTIONS_BY_NAME["promoted-max"], {"master-max": "2"}) == 2
    assert option_value(RESOURCE_OPTIONS_BY_NAME["target-role"], {"target-role": "Master"}) == "Promoted"
    assert option_value(OPERATION_OPTIONS_BY_NAME["timeout"], {"timeout": "PT1M"}) == 60_000


def test_a_value_that_is_not_valid_falls_back_and_is_reported() -> None:
    cib = with_options(stonith_enabled="perhaps", batch_limit="many", no_such="1")
    assert options_at(cib, 0).stonith_enabled is True
    reports = check_cluster_options(cib.root)
    assert [report.code for report in reports] == ["option-value", "option-value", "option-unknown"]
    assert has_message(str(reports[0]), "values.truth") and has_message(
        str(reports[0]), "values.default-holds", default="true"
    )


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("dc-deadtime", "soon"),
        ("batch-limit", "x"),
        ("no-quorum-policy", "maybe"),
        ("node-health-red", "x"),
        ("node-action-limit", "-1"),
        ("symmetric-cluster", "true "),
    ],
)
def test_refused_values_name_the_option(name: str, text: str) -> None:
    with pytest.raises(ValueError, match=name):
        CLUSTER_OPTIONS_BY_NAME[name].parse(text)


def test_the_reference_page_is_current() -> None:
    page = REPO_ROOT / "docs" / "reference" / "options.md"
    assert page.read_text() == reference_page(), "run `make generate`"


def test_the_pattern_on_the_reference_page_stands_for_the_options_of_each_fence_action() -> None:
    section = reference_page().partition("Each of the actions")[2]
    actions = re.findall(r"`([a-z]+)`", section.partition("has three")[0])
    rows = re.findall(r"(?m)^\| `(pcmk_ACTION_\w+)` \| (\w+) \| `?(.*?)`? \|", section)
    documented = {
        name.replace("ACTION", action): (kind, default.replace("the action's name", action))
        for action in actions
        for name, kind, default in rows
    }
    documented["pcmk_monitor_timeout"] = ("time", None)  # The page names this exception in words.
    assert documented == {option.name: (option.kind.value, option.default) for option in FENCE_ACTION_OPTIONS}


def test_reports_read_well() -> None:
    place = Location(element="nvpair", id="a", line=3, file="f.xml")
    report = Diagnostic(code="x", problem="is odd", location=place, remedy="mend it")
    assert str(report) == "f.xml: <nvpair id='a'>, line 3: is odd (mend it)"
    assert str(Diagnostic(code="x", problem="is odd")) == "is odd"
    assert str(Location(file="f")) == "f" and str(Location(id="a")) == "'a'"


def test_exit_codes_have_names_and_descriptions() -> None:
    assert exit_name(105) == "CRM_EX_NOSUCH" and exit_name(99) == "CRM_EX_UNKNOWN"
    assert exit_description(105) == "No such object" and exit_description(99) == "Unknown exit status"
    assert {int(code) for code in ExitCode} - {255} == set(EXIT_DESCRIPTIONS)


@pytest.mark.skipif(shutil.which("crm_error") is None, reason="Pacemaker's crm_error is not installed")
def test_exit_codes_as_crm_error_lists_them() -> None:
    listed = subprocess.run(["crm_error", "--exit", "--list"], capture_output=True, text=True, check=True).stdout
    for line in listed.splitlines():
        number, _, text = line.partition(":")
        assert EXIT_DESCRIPTIONS[int(number)] == text.strip()


def test_a_value_that_another_set_always_hides_gives_no_complaint() -> None:
    rule = '<rule id="r" score="0"><date_expression id="e" operation="lt" end="2020-01-01"/></rule>'
    sets = {"cib-bootstrap-options": "true", "lower": "ture"}
    for extra, expected in (("", 0), (rule, 1)):
        cib = Cib.empty()
        for name, value in sets.items():
            inside = extra if name == "cib-bootstrap-options" else ""
            pair = f'<nvpair id="{name}-p" name="symmetric-cluster" value="{value}"/>'
            cib.configuration[0].append(
                etree.fromstring(f'<cluster_property_set id="{name}">{inside}{pair}</cluster_property_set>')
            )
        assert len(check_cluster_options(cib.root)) == expected
