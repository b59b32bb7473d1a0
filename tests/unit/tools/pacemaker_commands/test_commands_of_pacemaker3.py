"""Tests of what programs rely on: Pacemaker 3's XML results, exit codes for multiple results, and a CIB from a pipe."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.messages import has_message

CIB = """<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="far" uname="far" type="remote"/><node id="1" uname="n1"/></nodes>
<resources><primitive id="far" class="ocf" provider="pacemaker" type="remote"/>%s</resources><constraints>
<rsc_location id="l" rsc="far"><rule id="over" score="1"><date_expression id="e1" operation="lt" end="2001-01-01"/></rule></rsc_location>
<rsc_location id="m" rsc="far"><rule id="later" score="1"><date_expression id="e2" operation="gt" start="2999-01-01"/></rule></rsc_location>
<rsc_location id="n" rsc="far"><rule id="no-date" score="1"><expression id="e3" attribute="a" operation="defined"/></rule></rsc_location>
</constraints></configuration><status><tickets><ticket_state id="T" granted="false" room="2"/></tickets></status></cib>"""


def run(*words: str, cib: str = CIB % "") -> tuple[int, str, str]:
    call, out, err = capturing_invocation(*words, environ={"CIB_file": "-", "TZ": "UTC"}, stdin=cib.encode())
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


def document(*words: str, cib: str = CIB % "") -> tuple[int, etree._Element]:
    code, out, _ = run(*words, "--output-as=xml", cib=cib)
    return code, etree.fromstring(out)


def errors(root: etree._Element) -> list[str | None]:
    return [error.text for error in root.iterfind("status/errors/error")]


def test_a_configuration_from_standard_input_is_read_and_not_changed() -> None:
    assert run("crmadmin", "-N")[1] == "cluster node: n1 (1)\nremote node: far (far)\n"
    assert run("crmadmin", "-N", "-q")[1] == "n1\nfar\n"
    code, _, err = run("crm_attribute", "-n", "cluster-name", "-v", "x")
    assert code == 78 and "read-only" in err


def test_the_last_rule_that_is_not_in_effect_gives_the_exit_code() -> None:
    assert run("crm_rule", "-c", "-r", "later", "-r", "over")[0] == 110
    assert run("crm_rule", "-c", "-r", "over", "-r", "later")[0] == 111


@pytest.mark.parametrize(
    ("rule", "code", "why"),
    [
        ("none", 105, "No rule has the id none. `cibadmin --query --xpath //rule` lists the rules"),
        (
            "no-date",
            3,
            "no-date names no date itself, and crm_rule tests only a lone date_expression. "
            "See its effect with `crm_simulate --live-check --run --set-datetime DATE`",
        ),
    ],
)
def test_the_document_says_why_nothing_is_known_of_a_rule(rule: str, code: int, why: str) -> None:
    exit_code, root = document("crm_rule", "-c", "-r", rule)
    assert exit_code == code
    assert [check.attrib for check in root.iterfind("rule-check")] == [{"rule-id": rule, "rc": str(code)}]
    assert errors(root) == [why]


@pytest.mark.parametrize(("given", "told"), [("oops", "The value of --xml-text"), ("-", "Standard input")])
def test_a_parse_error_names_the_input_in_xml_and_the_location_on_stderr(given: str, told: str) -> None:
    code, out, err = run("crm_rule", "-c", "-r", "over", "-X", given, "--output-as=xml", cib="oops")
    assert (code, errors(etree.fromstring(out))) == (65, [f"crm_rule: {told} is not a CIB"])
    assert "line 1: not well-formed XML" in err


def test_a_ticket_has_its_attributes_in_the_document() -> None:
    for words in (("-t", "T", "-q"), ("-l",)):
        (ticket,) = document("crm_ticket", *words)[1].iterfind("tickets/ticket")
        assert (ticket.get("id"), ticket.get("granted"), ticket.get("room")) == ("T", "false", "2")


def test_the_document_of_crm_verify_lists_each_error() -> None:
    broken = (
        CIB
        % '<clone id="c"><meta_attributes id="m1"><nvpair id="m2" name="promotable" value="true"/></meta_attributes>\
<primitive id="p" class="systemd" type="cron"/></clone>'
    )
    call = ("crm_verify", "--xml-pipe")
    code, root = document(*call, cib=broken)
    assert code == 78
    messages = errors(root)
    assert "error: c is ignored: only OCF agents can be promoted" in messages and len(messages) == 2
    assert errors(document(*call, "--quiet", cib=broken)[1]) == messages[:1]
    assert run(*call, "--quiet", "-V", cib=broken) == (78, "", "")
    assert errors(document(*call)[1]) == []


CONSTRAINTS = '<constraints><rsc_location id="q" rsc="p" node="n1" score="1"/></constraints>'


@pytest.mark.parametrize("words", [("-p", "-X", "<constraints/>"), ("-X", "<constraints/>", "-p")])
def test_xml_text_takes_precedence_over_standard_input(tmp_path: Path, words: tuple[str, ...]) -> None:
    file = tmp_path / "cib.xml"
    file.write_text(CIB % '<primitive id="p" class="ocf" provider="heartbeat" type="Dummy"/>')
    call, _, err = capturing_invocation(
        "cibadmin", "-R", "-o", "constraints", *words, environ={"CIB_file": str(file)}, stdin=CONSTRAINTS.encode()
    )
    assert (pacemaker_commands.execute(call), err.getvalue()) == (0, "")
    assert "rsc_location" not in file.read_text()


def test_cibadmin_without_a_command_asks_for_the_configuration() -> None:
    assert run("cibadmin") == run("cibadmin", "--query")
    code, root = document("cibadmin", "-Q", "-o", "nodes")
    assert code == 0 and root.findtext("output") == run("cibadmin", "-Q", "-o", "nodes")[1]


@pytest.mark.parametrize(
    "words",
    [
        ("cibadmin", "-Q", "--timeout=abc"),
        ("crmadmin", "-N", "--timeout=abc"),
        ("crm_resource", "-L", "--timeout=abc"),
        ("stonith_admin", "-L", "--tolerance=abc"),
        ("crm_mon", "-1", "--interval=abc"),
    ],
)
def test_an_invalid_time_is_refused_by_every_command(words: tuple[str, ...]) -> None:
    code, _, err = run(*words)
    assert code == 64 and has_message(err, "values.no-time", text="abc")


@pytest.mark.parametrize("words", [("crm_error", "-r", "--", "-1040"), ("crm_error", "-X", "114")])
def test_current_result_codes_are_known(words: tuple[str, ...]) -> None:
    assert run(*words)[1] == "DC is not yet elected\n"
