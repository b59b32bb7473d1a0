"""Tests of --list-options, from which pcs and other tools learn the options and their values."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation

LISTS = (
    ("crm_attribute", "cluster", "cluster-options", "stonith-enabled"),
    ("crm_resource", "primitive", "primitive-meta", "migration-threshold"),
    ("crm_resource", "fencing", "fence-attributes", "pcmk_host_map"),
)


def listed(command: str, *args: str) -> str:
    call, out, err = capturing_invocation(command, *args)
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    return out.getvalue()


@pytest.mark.parametrize(("command", "kind", "agent", "option"), LISTS)
def test_the_xml_describes_every_option_as_metadata_of_an_agent(
    command: str, kind: str, agent: str, option: str
) -> None:
    root = etree.fromstring(listed(command, "--list-options", kind, "--output-as", "xml"))
    holder = root.find("resource-agent")
    assert holder is not None and holder.get("name") == agent and holder.findtext("version") == "1.1"
    by_name = {parameter.get("name"): parameter for parameter in holder.iterfind("parameters/parameter")}
    assert option in by_name
    for parameter in by_name.values():
        assert parameter.findtext("shortdesc") and parameter.findtext("longdesc")
        assert parameter.get("advanced") in ("0", "1") and parameter.get("generated") in ("0", "1")
        content = parameter.find("content")
        assert content is not None
        assert (content.get("type") == "select") == bool(content.findall("option"))


def test_all_that_is_accepted_is_listed() -> None:
    root = etree.fromstring(listed("crm_attribute", "--list-options=cluster", "--output-as=xml"))
    words = root.xpath('//parameter[@name="no-quorum-policy"]/content/option/@value')
    assert {"freeze", "suicide"} <= set(words)  # "suicide" is an old name for "fence"
    without_effect = root.find('.//parameter[@name="load-threshold"]')
    assert without_effect is not None and without_effect.find("deprecated") is not None


def test_clones_have_options_that_primitives_have_not() -> None:
    assert "clone-max" not in listed("crm_resource", "--list-options=primitive", "--all")


def test_advanced_options_are_listed_on_request() -> None:
    short, long = (
        listed("crm_attribute", "--list-options=cluster"),
        listed("crm_attribute", "--list-options=cluster", "--all"),
    )
    assert '    * Possible values: duration (default: "20s")\n' in short
    assert '"stop" (default), "freeze"' in short
    assert "stonith-enabled" not in short
    assert "ADVANCED OPTIONS:" not in short
    assert "  * ADVANCED OPTIONS:\n\n" in long
    assert "    * stonith-enabled: Whether failed nodes are fenced\n" in long


@pytest.mark.parametrize(("command", "allowed"), [("crm_attribute", "cluster"), ("crm_resource", "primitive, fencing")])
def test_another_list_is_refused(command: str, allowed: str) -> None:
    call, out, err = capturing_invocation(command, "--list-options=nodes")
    assert pacemaker_commands.execute(call) == 64
    assert f"Allowed values: {allowed}" in err.getvalue()
    assert not out.getvalue()


def test_newer_names_are_listed_beside_the_older_ones() -> None:
    root = etree.fromstring(listed("crm_attribute", "--list-options=cluster", "--output-as=xml"))
    names = root.xpath("//parameter/@name")
    assert {"fencing-enabled", "stonith-enabled", "fencing-timeout", "stop-removed-resources"} <= set(names)
    assert len(names) == len(set(names))
