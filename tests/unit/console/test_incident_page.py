"""Tests of the cause, the next step and the outages on an incident's page."""

from __future__ import annotations

import pytest
from lxml import html
from msgspec.structs import replace

from quorate.console.cluster import Principal
from quorate.console.reading.down_periods import list_down_periods
from quorate.console.values import DownPeriod
from quorate.core.access.incidents import filter_incidents
from quorate.model.cib import Cib
from quorate.model.incidents import Fact
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.words import can_localize, in_words
from tests.console.outages import ERROR, HEALTHY, ReplyCluster
from tests.console.stories import CRASH_LOOP, INCIDENT_PATH, NOW, STILL_DOWN, crash_loop, failure, gap, incident_of
from tests.incident_samples import BAD_CHANGE, FAILED_FENCING, FAILOVER, LOSS

from .pages_helpers import CHINESE, page
from .readings_helpers import AT, timelines

LINK = Principal(user="", incident="abcdef00")

SILENT = "n2 stopped answering on all heartbeat links"


def summary(tree: html.HtmlElement) -> dict[str, str]:
    return {row[0].text: " ".join(row[1].text_content().split()) for row in tree.xpath("//main/dl/div")}


def incident_page(status: StatusReply, **options: object) -> html.HtmlElement:
    return page(ReplyCluster(status), INCIDENT_PATH, **options)


def test_the_page_begins_with_the_cause_and_the_next_step() -> None:
    tree = incident_page(STILL_DOWN)
    assert tree.xpath("//main/*")[1].tag == "dl"
    assert summary(tree) == {
        "Cause": "server failed on n1: not running",
        "Then": f"The start of server on n2 failed: {ERROR}",
        "Next step": "Fix the cause, then run crm resource cleanup server Clean up the failures of server",
        "Downtime": "web has been down for 65 s",
    }
    (band,) = tree.xpath("//rect[@class='down']")
    assert float(band.get("x")[:-1]) + float(band.get("width")[:-1]) == pytest.approx(100)


def test_the_summary_is_in_chinese() -> None:
    rows = summary(incident_page(STILL_DOWN, headers=CHINESE))
    assert list(rows) == ["原因", "随后", "下一步", "服务中断"] and not any("failed" in text for text in rows.values())


def test_a_crash_loop_is_one_band_without_slivers() -> None:
    tree = incident_page(CRASH_LOOP)
    (band,) = tree.xpath("//rect[@class='down']")
    assert float(band.get("width")[:-1]) > 80 and band.getnext().text == "100 crashes"
    assert len(tree.xpath("//rect[starts-with(@class, 'bar')]")) == 1  # It ran before the first crash.
    assert "(at least 16 times)" in tree.text_content() and tree.xpath("//main/section/svg/path/@class") == [
        "mark error"
    ]
    assert summary(tree)["Downtime"] == "web keeps crashing: 100 times in 10 min" and "Then" not in summary(tree)


def test_a_crash_loop_that_is_over_ends_with_the_last_start() -> None:
    tree = incident_page(replace(HEALTHY, incidents=(crash_loop(ended_at=NOW),)))
    assert len(tree.xpath("//rect[@class='down']")) == 1 and len(tree.xpath("//rect[starts-with(@class, 'bar')]")) == 2
    assert summary(tree)["Downtime"] == "web was down for 500.0 s"
    assert summary(tree)["Next step"].startswith("Make sure that the cause is fixed on n1")


def test_interruptions_that_are_far_apart_stay_apart() -> None:
    incident = incident_of([failure(100, "monitor", "n1")], [gap(at, at + 5) for at in (100, 1000, 2000)], 2005)
    assert [(period.began_at, period.count) for period in list_down_periods(incident)] == [
        (100, 1),
        (1000, 1),
        (2000, 1),
    ]


def test_an_outage_whose_end_was_not_recorded_is_not_said_to_last() -> None:
    facts = [failure(100, "monitor", "n1"), failure(130, "start", "n1")]
    incident = replace(incident_of(facts, [gap(100, None)]), is_truncated=True)
    assert list(list_down_periods(incident)) == [
        DownPeriod(resource="server", service="web", began_at=100, ended_at=130, is_end_unknown=True)
    ]
    assert "at least 30 s" in summary(incident_page(replace(HEALTHY, incidents=(incident,))))["Downtime"]


@pytest.mark.parametrize(
    ("facts", "cause", "later"),
    [
        (FAILOVER, f"{SILENT}. The fence device power found it already off", None),
        (
            (replace(LOSS, has_rebooted=True),),
            "n2 rebooted without a shutdown, and was back before the other nodes missed it",
            None,
        ),
        ((replace(LOSS, actor="n3"),), "n2 was left out of the membership, although n3 still heard it", None),
        (FAILED_FENCING, f"{SILENT}. {in_words(say('losses.unknown'))}", "The fencing of n2 failed: not installed"),
        (
            BAD_CHANGE,
            "It began after a change by root@n1: ip: nic=eth9. The start of ip on n2 failed: not installed",
            None,
        ),
    ],
)
def test_the_cause_of_each_kind(facts: tuple[Fact, ...], cause: str, later: str | None) -> None:
    line = timelines(*facts)[0]
    assert (line.cause.text, line.later_failure and line.later_failure.text) == (cause, later)
    assert all(can_localize(text.localized_text, "chinese") for text in (line.cause, line.next_step))


@pytest.mark.parametrize("headers", [None, CHINESE])
def test_the_link_of_an_alert_gets_a_masked_cause_and_no_button(headers: dict[str, str] | None) -> None:
    facts = [failure(AT, "start", "n1", "bad password=s3cret"), failure(AT + 1, "stop", "n2", "no token=s3cret")]
    status = replace(STILL_DOWN, incidents=(incident_of(facts, [gap(AT, None)]),))
    tree = incident_page(status, who=LINK, headers=headers)
    cause, _, step, _ = summary(tree).values()
    assert "bad password" in cause and "crm resource cleanup" in step and b"s3cret" not in html.tostring(tree)
    assert not tree.xpath("//main/dl//a")


def test_the_step_for_a_link_names_no_other_service() -> None:
    other = b"""<primitive id="payroll" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="p">
<nvpair id="p-1" name="target-role" value="Stopped"/></meta_attributes></primitive></resources>
<constraints><rsc_order id="o" first="payroll" then="web"/></constraints>"""
    cib = HEALTHY.cib.replace(b"</resources><constraints/>", other)
    cib = cib[: cib.index(b"<lrm_resources>")] + b"<lrm_resources/></lrm></node_state></status></cib>"
    status = replace(HEALTHY, cib=cib, incidents=(incident_of([failure(AT, "monitor", "n1")], [gap(AT, None)]),))
    assert "crm resource start payroll" in summary(incident_page(status))["Next step"]
    tree = incident_page(status, who=LINK)
    assert "quorate explain --incident abcdef00" in summary(tree)["Next step"] and b"payroll" not in html.tostring(tree)


def test_a_restricted_user_gets_no_reason_or_change_that_the_acls_hide() -> None:
    facts = [BAD_CHANGE[0], failure(AT, "start", "n1", "cannot open /srv/private")]
    incidents = filter_incidents([incident_of(facts, [gap(AT, None)])], Cib.parse(HEALTHY.cib), ["web", "server"])
    tree = incident_page(replace(HEALTHY, incidents=tuple(incidents)))
    assert summary(tree)["Cause"].startswith("The start of server on n1 failed")
    assert not any(word in html.tostring(tree) for word in (b"private", b"eth9"))
