"""The incident, the dialog, the configuration and the failover verdict in a real browser."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.state.failover_verdict import FailoverAnswer, StoredServiceVerdict
from tests.console import chromium
from tests.console.looks import check_look
from tests.console.outages import HEALTHY, OUTAGES, ReplyCluster
from tests.console.standin import application, served
from tests.console.stories import CONFIGURED, CRASH_LOOP, INCIDENT_PATH, STILL_DOWN, with_verdict
from tests.waiting import PATIENCE_SECONDS

READY = with_verdict(HEALTHY, StoredServiceVerdict(service="web", answer=FailoverAnswer.READY, outage_ms=8000))
# Each page has an element that must be on the first screen.
PAGES = {
    "crash-loop": (CRASH_LOOP, INCIDENT_PATH, ".summary .button.main"),
    "still-down": (STILL_DOWN, INCIDENT_PATH, ".summary .button.main"),
    "dialog": (OUTAGES["lost-node"], "/act/answer?question=off:n2:boot-2&word=off", "#confirm"),
    "configuration": (CONFIGURED, "/configuration", ".members"),
    "overview": (READY, "/", "#failover a"),
}


@pytest.mark.parametrize(("width", "scheme", "language"), [(390, "dark", "zh"), (1100, "light", "en")])
def test_the_pages_fit_and_lead_with_what_matters(tmp_path: Path, width: int, scheme: str, language: str) -> None:
    if problem := chromium.problem():
        pytest.skip(problem)
    with chromium.started() as browser:
        for name, (status, path, selector) in PAGES.items():
            with (
                served(application(ReplyCluster(status))) as address,
                browser.new_page(
                    viewport={"width": width, "height": 800}, color_scheme=scheme, locale=language
                ) as page,
            ):
                page.set_default_timeout(PATIENCE_SECONDS * 1000)
                assert page.goto(address + path).status == 200
                check_look(page, tmp_path / f"{name}-{language}-{width}.png")
                assert page.locator(selector).first.bounding_box()["y"] < 760, name
                if name == "configuration":
                    assert "group web vip server" not in page.inner_text("main")
                    page.locator(".text-fold summary").first.click()
                    assert "group web vip server" in page.inner_text("main")
