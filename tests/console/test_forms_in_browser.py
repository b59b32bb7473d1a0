"""The configuration pages in a real browser, on a phone and on a desktop, with hostile text and ACLs."""

from __future__ import annotations

from pathlib import Path
from xml.sax.saxutils import quoteattr

import pytest

from tests.console import chromium
from tests.console.looks import check_look
from tests.console.site import HOSTILE, install_agents, running
from tests.unit.console import standing
from tests.waiting import PATIENCE_SECONDS

SEVERAL_LINES = f"\nfirst\n{HOSTILE}\u202e"
RESOURCE = f"""<resources><primitive id="odd" class="ocf" provider="pacemaker" type="Dummy"><instance_attributes id="odd-i">
<nvpair id="odd-1" name="state" value={quoteattr(SEVERAL_LINES)}/><nvpair id="odd-2" name={quoteattr(HOSTILE)} value="{"w" * 200}"/>
<nvpair id="odd-3" name="passwd" value="s3cret"/><nvpair id="odd-4" name="verbose" value="yes"/>
</instance_attributes></primitive></resources>"""
PATHS = (
    "/configuration",
    "/resources/odd",
    "/configuration/new/resource",
    "/configuration/new/order",
    "/configuration/edit/odd",
)


@pytest.mark.parametrize(("width", "scheme", "language"), [(390, "dark", "zh"), (1100, "light", "en")])
def test_hostile_text_stays_text(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, width: int, scheme: str, language: str
) -> None:
    if problem := chromium.problem():
        pytest.skip(problem)
    install_agents(tmp_path / "ocf")
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))
    manager = standing.cluster()
    manager.change(RESOURCE.encode(), "resources")
    with running(tmp_path, manager) as site, chromium.started() as browser:
        page = browser.new_page(viewport={"width": width, "height": 800}, color_scheme=scheme, locale=language)
        page.set_default_timeout(PATIENCE_SECONDS * 1000)
        for number, path in enumerate(PATHS):
            assert page.goto(site.url + path).status == 200
            assert page.locator("main script, main img, main b").count() == 0 and "s3cret" not in page.content()
            check_look(page, tmp_path / f"page-{number}.png")

        site.log_in("guest")
        page.locator('[name="p.url"]').fill(HOSTILE)
        page.locator(".button.main").click()
        assert "guest" in page.get_by_role("alert").inner_text() and page.input_value('[name="p.url"]') == HOSTILE
        site.log_in("root")
        page.locator(".button.main").click()
        check_look(page, tmp_path / "change.png")
        page.locator("button[value=commit]").click()
        page.locator(".note.ok").wait_for()
        assert site.stored("//*[@id='odd-i']/nvpair/@value") == [SEVERAL_LINES, "w" * 200, "s3cret", "yes", HOSTILE]
