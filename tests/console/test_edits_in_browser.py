"""What the forms and actions do and say, in a real browser. All tests share one cluster, and each has its own objects."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.console.drafting import commit, follow, open_form, submit
from tests.console.looks import check_look
from tests.console.site import Site
from tests.console.tabs import browser_or_skip, dummies, open_tab, site_with

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

OPERATIONS = """<operations><op id="watch" name="monitor" interval="10s" timeout="20s"/>
<op id="begin" name="start" interval="0s" timeout="20s"/></operations>"""
RESOURCES = f"""<group id="shop">{dummies("shop-a", "shop-b")}</group><group id="mail">{dummies("mail-a", "mail-b")}</group>
<group id="files">{dummies("files-a")}</group>{dummies("mine", "theirs", "both", "drafted", "copied", "vault")}
{dummies("timed", content=OPERATIONS)}<primitive id="pdu" class="stonith" type="fence_none"/>"""
BANS = """<rsc_location id="cli-ban-mail-b-on-n2" rsc="mail-b" role="Started" node="n2" score="-INFINITY"/>"""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with browser_or_skip() as instance:
        yield instance


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with site_with(tmp_path_factory.mktemp("site"), resources=RESOURCES, constraints=BANS) as instance:
        yield instance


@pytest.fixture(scope="module")
def page(browser: Browser) -> Page:
    return open_tab(browser)


@pytest.fixture(scope="module")
def other(browser: Browser) -> Page:
    """The second tab, which is in Chinese."""
    return open_tab(browser, "zh")


@pytest.fixture(autouse=True)
def as_root(site: Site) -> None:
    site.log_in("root")


def edit(page: Page, site: Site, name: str, typed: dict[str, str], chosen: dict[str, str] | None = None) -> None:
    page.goto(f"{site.url}/configuration/edit/{name}")
    submit(page, typed, chosen)
    commit(page)


def notes(page: Page) -> list[str]:
    return page.locator(".field .note").all_inner_texts()


def send_again(page: Page) -> None:
    submit(page, {})
    commit(page)


def test_two_tabs_each_add_a_member(site: Site, page: Page, other: Page, tmp_path: Path) -> None:
    page.goto(f"{site.url}/configuration/edit/shop")
    edit(other, site, "shop", {}, {"member.2": "theirs"})
    submit(page, {}, {"member.2": "mine"})
    assert len(notes(page)) == 1 and "shop-a, shop-b, theirs" in notes(page)[0]
    check_look(page, tmp_path / "merged.png")
    send_again(page)
    assert site.stored("//group[@id='shop']/primitive/@id") == ["shop-a", "shop-b", "theirs", "mine"]


def test_two_tabs_set_one_field_and_one_secret(site: Site, page: Page, other: Page) -> None:
    page.goto(f"{site.url}/configuration/edit/both")
    edit(other, site, "both", {"p.state": "/theirs", "p.url": "kept", "p.passwd": "their-word"})
    submit(page, {"p.state": "/mine", "p.passwd": "my-word"})
    assert "set this to /theirs" in notes(page)[0] and "this secret too" in notes(page)[1]
    assert "their-word" not in page.content() and "my-word" not in page.content()
    submit(page, {"p.passwd": "my-word"})
    commit(page)
    assert sorted(site.stored("//*[@id='both']//nvpair/@value")) == ["/mine", "kept", "my-word"]


def test_an_operation_that_the_other_tab_removed_keeps_its_edit(site: Site, page: Page, other: Page) -> None:
    page.goto(f"{site.url}/configuration/edit/timed")
    edit(other, site, "timed", {"op.watch.interval": "15s"}, {"op.begin.name": ""})
    submit(page, {"op.watch.timeout": "30s", "op.begin.timeout": "40s"})
    assert len(notes(page)) == 1 and "removed this row" in notes(page)[0]
    send_again(page)
    operations = [(op.get("name"), op.get("interval"), op.get("timeout")) for op in site.stored("//*[@id='timed']//op")]
    assert operations == [("monitor", "15s", "30s"), ("start", "0s", "40s")]


def test_two_tabs_add_fencing_levels(site: Site, page: Page, other: Page) -> None:
    page.goto(f"{site.url}/configuration/edit/fencing_topology")
    typed = {"level.+0.target": "n1", "level.+0.devices": "pdu", "level.+1.target": "n2", "level.+1.devices": "pdu"}
    edit(other, site, "fencing_topology", typed, {"level.+0.index": "1", "level.+1.index": "1"})
    typed = {"level.+0.target": "n2", "level.+0.devices": "ipmi", "level.+1.target": "n2", "level.+1.devices": "pdu"}
    submit(page, typed, {"level.+0.index": "1", "level.+1.index": "2"})
    assert len(notes(page)) == 1 and "set this to pdu" in notes(page)[0]
    submit(page, {})
    assert "resource ipmi does not exist" in page.inner_text(".effects")
    commit(page)
    levels = [
        (level.get("target"), level.get("index"), level.get("devices")) for level in site.stored("//fencing-level")
    ]
    assert levels == [("n1", "1", "pdu"), ("n2", "1", "ipmi"), ("n2", "2", "pdu")]


def test_an_edit_outlasts_its_draft_and_back_finds_the_applied_change(site: Site, page: Page, other: Page) -> None:
    page.goto(f"{site.url}/configuration/edit/drafted")
    submit(page, {"p.url": "first"})
    other.goto(page.url)
    open_form(page, "edit/drafted")
    commit(other)
    other.go_back()
    assert other.inner_text("h1") == "此变更已应用"
    submit(page, {"p.state": "/second"})
    assert "can no longer be extended" in page.get_by_role("alert").inner_text()
    send_again(page)
    assert sorted(site.stored("//*[@id='drafted']//nvpair/@value")) == ["/second", "first"]


def test_a_groups_page_lists_and_clears_the_ban_of_a_member(site: Site, page: Page) -> None:
    page.goto(f"{site.url}/act/clear?resource=mail-a")
    assert "cli-ban-mail-b-on-n2 stays" in page.inner_text(".effects")
    page.goto(f"{site.url}/resources/mail")
    assert "cli-ban-mail-b-on-n2" in page.inner_text("[aria-labelledby=constraints]")
    follow(page, "a[href^='/act/clear']")
    follow(page, "form .button.main")
    assert "done=" in page.url and site.stored("//rsc_location[@rsc='mail-b']") == []


def test_a_standby_has_one_outage_for_each_service(site: Site, page: Page) -> None:
    page.goto(f"{site.url}/act/standby?node=n1")
    (outage,) = re.findall(r"about ([\d.]+ s)", page.inner_text(".effects"))
    assert page.locator("dd").all_text_contents() == [outage, outage]


@pytest.mark.parametrize(
    ("name", "typed", "chosen", "warning"),
    [
        ("db", {"m.resource-stickiness": "lots"}, {}, "db：resource-stickiness='lots'：必须是整数"),
        ("rsc-options", {"m.migration-threshold": "few"}, {}, "migration-threshold='few'：必须是整数"),
        ("op-options", {"m.timeout": "long"}, {}, "timeout='long'：必须是时间"),
        ("db", {"op.+0.interval": "soon"}, {"op.+0.name": "monitor"}, "interval=soon 不是有效的时间"),
        ("files", {}, {"member.1": "pdu"}, "pdu 是隔离设备"),
    ],
)
def test_a_doubtful_edit_is_staged_with_a_warning(
    site: Site, other: Page, name: str, typed: dict[str, str], chosen: dict[str, str], warning: str
) -> None:
    other.goto(f"{site.url}/configuration/edit/{name}")
    submit(other, typed, chosen)
    assert warning in other.inner_text(".effects")


@pytest.mark.parametrize(
    ("path", "typed", "chosen"),
    [
        ("new/resource?agent=address", {"id": "vip"}, {}),
        ("new/resource?agent=dummy", {"id": "1 st"}, {}),
        ("new/resource?agent=dummy", {"id": "new", "group": "db"}, {}),
        ("new/location?resource=db", {"id": "home", "a.score": "high"}, {"a.node": "n1"}),
        ("edit/db", {"p.state": "a\x01"}, {}),
        ("new/group?resource=db", {"id": "shop-a"}, {}),
        ("new/group?resource=db", {"id": "watch"}, {}),
        ("edit/db", {}, {"m.target-role": "Promoted"}),
    ],
)
def test_an_error_is_in_chinese_and_has_no_xml(
    site: Site, other: Page, path: str, typed: dict[str, str], chosen: dict[str, str]
) -> None:
    other.goto(f"{site.url}/configuration/{path}")
    submit(other, typed, chosen)
    error = other.get_by_role("alert").inner_text()
    assert re.search("[\u4e00-\u9fff]", error) and not re.search("<|[a-z]+ [a-z]+ [a-z]+", error), error


def test_a_clone_is_created_shown_and_dissolved(site: Site, page: Page, tmp_path: Path) -> None:
    page.goto(f"{site.url}/configuration/new/clone?resource=copied")
    page.locator("summary", has_text="Advanced").click()
    submit(page, {"id": "copies", "m.resource-stickiness": "lots"}, {"m.promotable": "true"})
    assert "stickiness='lots'" in page.inner_text(".effects")
    open_form(page, "edit/copies")
    submit(page, {"m.resource-stickiness": "2"})
    assert "stickiness='lots'" not in page.inner_text(".effects")
    commit(page)
    page.goto(f"{site.url}/resources/copies")
    check_look(page, tmp_path / "clone.png")
    follow(page, "[aria-labelledby=inside] a")
    assert page.inner_text("h1") == "copied"
    page.goto(f"{site.url}/configuration/edit/copies")
    follow(page, "button[value=delete]")
    commit(page)
    assert site.stored("//clone") == [] and site.stored("//resources/primitive[@id='copied']")


def test_a_secret_is_set_kept_and_removed_without_reaching_the_browser(site: Site, page: Page) -> None:
    edit(page, site, "vault", {"p.passwd": "op3n-sesame", "p.url": "https://anna:hunter2@db/"})
    edit(page, site, "vault", {"p.state": "/vault"})
    assert {"op3n-sesame", "https://anna:hunter2@db/"} < set(site.stored("//*[@id='vault']//@value"))
    for path in ("resources/vault", "configuration", "configuration/edit/vault"):
        page.goto(f"{site.url}/{path}")
        assert "op3n-sesame" not in page.content() and "hunter2" not in page.content(), path
    page.get_by_label("Remove this secret").check()
    submit(page, {})
    assert "op3n-sesame" not in page.content()
    commit(page)
    assert site.stored("//*[@id='vault']//nvpair[@name='passwd']") == []


def test_acls_hide_and_protect_what_is_not_the_users(site: Site, page: Page, other: Page) -> None:
    site.log_in("webmaster")
    for path in ("", "configuration"):
        page.goto(f"{site.url}/{path}")
        assert "web" in page.inner_text("main") and "shop" not in page.content()
    assert page.get_by_role("link", name="History").count() == 0
    assert page.goto(f"{site.url}/configuration/edit/db").status == 404
    site.log_in("mover")
    other.goto(f"{site.url}/configuration/edit/db")
    submit(other, {"p.state": "/mine"})
    error = other.get_by_role("alert").inner_text()
    assert "mover" in error and "权限" in error and "<" not in error, error
    page.goto(f"{site.url}/configuration/new/location?resource=db")
    submit(page, {"id": "db-home"}, {"a.node": "n1"})
    commit(page)
    assert site.stored("//rsc_location[@id='db-home']/@score") == ["100"]
