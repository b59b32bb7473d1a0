"""The overview, the doctor's page and the status API show the doctor's verdict on the next failover."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from quorate.diagnosis.doctor import examine_cluster
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict
from quorate.tools.doctor.console_report import build_report
from quorate.tools.doctor.gathering import GatheredFacts
from tests.console.outages import HEALTHY, OUTAGES, ReplyCluster
from tests.console.stories import with_verdict
from tests.unit.diagnosis.doctor.failover_helpers import CASES, judge

from .pages_helpers import CHINESE, page
from .reads_helpers import get
from .standing import cluster

WEB = StoredServiceVerdict(service="web", answer=FailoverAnswer.READY, outage_ms=8000)
READY = with_verdict(HEALTHY, WEB)


@pytest.mark.parametrize(
    ("status", "level", "text"),
    [
        (READY, "ok", "ready, within about 8 s; checked 5 minutes ago"),
        (with_verdict(HEALTHY, replace(WEB, answer=FailoverAnswer.NOT_READY)), "error", "NOT READY for web"),
        (with_verdict(HEALTHY, replace(WEB, may_run_twice=True)), "error", "web COULD RUN TWICE"),
        (replace(OUTAGES["failed-start"], failover_verdict=READY.failover_verdict), "notice", "has changed"),
        (HEALTHY, "notice", "unknown"),
    ],
)
def test_the_line_leads_to_the_doctor(status: StatusReply, level: str, text: str) -> None:
    (link,) = page(ReplyCluster(status), "/").xpath("//*[@id='failover']/a[@href='/doctor']")
    assert text in link.text_content() and level in link[0][0].get("class").split()


def test_the_line_is_in_chinese() -> None:
    assert "5 分钟前" in page(ReplyCluster(READY), "/", headers=CHINESE).get_element_by_id("failover").text_content()


def test_the_api_has_the_answer(tmp_path: Path) -> None:
    failover = get(cluster(2), tmp_path, "/status").json["failover"]
    assert (failover["answer"], failover["checked_at"], failover["may_run_twice"]) == ("unknown", None, False)


@pytest.mark.parametrize(
    ("case", "level", "phrases"),
    [
        ("healthy", "ok", ["Ready app", "If n1 falls silent, it moves to n2", "protected against running twice"]),
        ("the standby lacks the unit", "error", ["Not ready app", "cannot-take-over", "quorate drill --check app"]),
        ("the nodes were not compared", "warning", ["Unknown app", "not-checked"]),
        ("no fencing", "error", ["Nothing protects", "It could run twice", "fencing-disabled"]),
    ],
)
def test_the_doctors_page_begins_with_the_verdict(case: str, level: str, phrases: list[str]) -> None:
    facts, standin = CASES[case][0], ReplyCluster(HEALTHY)
    standin.report = build_report(examine_cluster(facts), GatheredFacts(facts=facts, sources=""), judge(facts))
    (section,) = page(standin, "/doctor").xpath("//main/p[1]/following-sibling::*[1][self::section]")
    assert [phrase for phrase in phrases if phrase not in section.text_content()] == []
    assert level in section.xpath(".//h3/*[1]/*[1]/@class")[0].split()
