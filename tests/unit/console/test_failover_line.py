"""The overview and the status API show the doctor's verdict on the next failover."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from quorate.model.messages.protocol import StatusReply
from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict
from tests.console.outages import HEALTHY, OUTAGES, ReplyCluster
from tests.console.stories import with_verdict

from .pages_helpers import CHINESE, page
from .reads_helpers import get
from .standing import cluster

WEB = StoredServiceVerdict(service="web", answer=FailoverAnswer.READY, outage_ms=8000)
READY = with_verdict(HEALTHY, WEB)


@pytest.mark.parametrize(
    ("status", "level", "text"),
    [
        (READY, "ok", "ready, in about 8 s or less; checked 5 minutes ago"),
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
