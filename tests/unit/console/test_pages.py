"""Tests of the console's pages: what they show, and what their forms do."""

from __future__ import annotations

import gzip
import json
import re
from urllib.parse import urlencode

import pytest
from lxml import etree, html
from msgspec.structs import replace
from starlette.requests import Request

from quorate.console.cluster import Principal, RequestRefused
from quorate.console.live.connection import ManagerUnavailable, refusal_for_answer
from quorate.console.live.submitter import _outcome_unknown_error
from quorate.console.pages.language import Localizer
from quorate.console.pages.proof import headline
from quorate.console.pages.resource import format_reason
from quorate.console.values import Answer, Fence, Move, Node, Reason, Resource, Status, Text, TimeLine
from quorate.console.web.elements import element
from quorate.console.web.elements import html as written
from quorate.console.web.page import language_of, refusal_response
from quorate.model.messages import protocol
from quorate.model.self_fencing.promises import Promise
from quorate.model.sentences import say
from quorate.model.words import in_words
from tests.console import samples
from tests.console.standin import TOKEN, Entrance, StandIn, application
from tests.messages import has_message

from .asking import ask
from .pages_helpers import CHINESE, page
from .readings_helpers import read, reply

FORM = {"content-type": "application/x-www-form-urlencoded"}
PAGES = (
    "/",
    "/resources/database",
    "/nodes/db1",
    f"/incidents/{samples.LOSS.id}",
    "/changes/c1",
    "/proof",
    "/proof?change=faster-checks",
    "/act/move?resource=database&node=db1",
)


def texts(tree: html.HtmlElement, path: str) -> list[str]:
    return [" ".join(node.text_content().split()) for node in tree.xpath(path)]


def fields(tree: html.HtmlElement) -> dict[str, str]:
    return {field.get("name"): field.get("value") for field in tree.xpath("//main//form//input[@type='hidden']")}


def send(app: Entrance, path: str, given: dict[str, str]):
    return ask(app, "POST", path, headers=FORM, body=urlencode(given).encode())


@pytest.mark.parametrize("status", [samples.HEALTHY, samples.LOST, samples.FAILED])
@pytest.mark.parametrize("path", PAGES)
def test_each_page_is_there_in_both_languages(path: str, status: Status) -> None:
    english, chinese = page(StandIn(status), path), page(StandIn(status), path, headers=CHINESE)
    assert (english.get("lang"), chinese.get("lang")) == ("en", "zh-Hans")
    assert len(texts(english, "//h1")) == len(texts(chinese, "//h1")) == 1
    foreign = chinese.xpath("//main//h2[not(ancestor-or-self::*[@lang='en'])][not(.//*[@lang='en'])]")
    assert all(re.search("[\u4e00-\u9fff]", node.text_content()) for node in foreign)


def test_the_verdict_and_the_question_come_first() -> None:
    tree = page(StandIn(samples.LOST), "/")
    assert texts(tree, "//main/section[1]/h1") == ["web may be down: db1 is lost"]
    assert texts(tree, "//main/section[2]/h2") == ["db1 is lost. Fail over its services?"]
    assert texts(tree, "//main/section[2]//a") == ["Fail over now", "Do not fail over"]
    assert "18 min left" in texts(tree, "//main/section[2]")[0]
    assert tree.xpath("string(//title)").startswith("\u2715 ")


def test_the_buttons_of_a_question_stand_above_the_commands_that_do_the_same() -> None:
    question = replace(samples.TAKEOVER, text=Text(text="Is db1 powered off?"))
    note = Text(
        text="db1 was lost and is not fenced. Its fencing fails. If it is definitely powered off: stonith_admin --confirm db1"
    )
    seen = replace(samples.LOST, questions=(question,), notes=(note, Text(text="The disk is full")))
    tree = page(StandIn(seen), "/")
    assert texts(tree, "//main/section[1]/p") == ["The disk is full"]
    assert tree.xpath("count(//main/section[2]/following-sibling::p[1][contains(., '--confirm db1')])") == 1


def test_a_resolved_incident_raises_no_alarm() -> None:
    tree = page(StandIn(), "/")
    assert not tree.xpath("//main/section[1]//a")
    assert texts(tree, "//section[@aria-labelledby='earlier']//strong") == ["web failed on db1"]


def test_problems_come_first_and_healthy_services_are_collapsed() -> None:
    many = tuple(samples.running(f"r{number}", "db1") for number in range(40))
    ill = replace(many[30], state="failed")
    tree = page(StandIn(replace(samples.HEALTHY, resources=(*many[:30], ill, *many[31:]))), "/")
    shown = texts(tree, "//section[@aria-labelledby='services']/ul//strong")
    assert shown[0] == "r30" and len(shown) == 12
    assert texts(tree, "//section[@aria-labelledby='services']/details/summary") == ["28 more, all healthy"]


def test_a_resource_says_why_on_each_node() -> None:
    tree = page(StandIn(), "/resources/database")
    assert texts(tree, "//section[@aria-labelledby='where']//h3") == [
        "db2 Runs here",
        "db1 Can run here",
        "db3 May not run here",
    ]
    assert "The constraint no-data-on-db3 forbids it" in texts(tree, "//section[@aria-labelledby='where']//li/ul/li")
    assert tree.xpath("//a[text()='Move it here']/@href") == ["/act/move?resource=database&node=db1&minutes=0"]


def test_an_untranslated_reason_uses_the_wording_of_explain() -> None:
    english, chinese = Localizer("english", 0), Localizer("chinese", 0)
    known = Reason(kind="standby", text=Text(text="node db1 is in standby (standby)"), subject="standby", node="db1")
    assert (format_reason(english, known), format_reason(chinese, known)) == (
        "db1 is in standby",
        "db1 \u5904\u4e8e\u5f85\u673a\u72b6\u6001",
    )
    other = Reason(kind="clone-limit", text=Text(text="web has its instances elsewhere"))
    assert format_reason(english, other) == "web has its instances elsewhere"
    shown = format_reason(chinese, other)
    assert isinstance(shown, etree._Element) and (shown.get("lang"), shown.text) == (
        "en",
        "web has its instances elsewhere",
    )


def test_a_read_only_user_sees_no_buttons() -> None:
    guest = Principal("guest", "read")
    for path in PAGES[:5]:
        tree = page(StandIn(samples.LOST), path, who=guest)
        assert not tree.xpath("//main//form | //a[starts-with(@href, '/act/')]"), path
    assert has_message(page(StandIn(samples.LOST), "/", who=guest).text_content(), "pages.may-not-answer")


def test_a_link_for_one_incident_leads_there_and_shows_nothing_else() -> None:
    app = application(StandIn(samples.LOST))
    app.who = Principal("", "read", samples.LOSS.id)
    assert ask(app, "GET", "/").headers["location"] == f"/incidents/{samples.LOSS.id}"
    tree = html.document_fromstring(ask(app, "GET", f"/incidents/{samples.LOSS.id}").text)
    assert texts(tree, "//h1") == ["db1 was lost and fenced"]
    assert "shop" not in tree.text_content() and not tree.xpath("//a[starts-with(@href, '/resources/')]")


def test_a_link_user_can_answer_the_question_of_its_incident() -> None:
    cluster = StandIn(samples.LOST)
    app = application(cluster)
    app.who = Principal("", "read", samples.LOSS.id)
    path = f"/incidents/{samples.LOSS.id}"
    address = html.document_fromstring(ask(app, "GET", path).text).xpath("//a[text()='Fail over now']/@href")[0]
    tree = html.document_fromstring(ask(app, "GET", address).text)
    assert texts(tree, "//main//button") == ["Fail over now"] and "shop" not in tree.text_content()
    answer = send(app, "/act/answer", fields(tree))
    assert cluster.done[0][0] == Answer(question="17", word="now") and answer.headers["location"].startswith(
        f"{path}?done="
    )
    assert "It is done" in ask(app, "GET", answer.headers["location"]).text

    async def forgotten(who: Principal, name: str) -> TimeLine:
        raise RequestRefused(404, "nosuch", "It is not known")

    cluster.incident_timeline = forgotten  # type: ignore[method-assign]
    over = ask(app, "GET", answer.headers["location"])
    assert over.status == 200 and "It is done" in over.text and has_message(over.text, "pages.forgotten")
    assert ask(app, "GET", path).status == 404


def test_a_time_line_has_lanes_and_numbered_events() -> None:
    tree = page(StandIn(), f"/incidents/{samples.LOSS.id}")
    assert texts(tree, "//*[@class='lane']//h3") == ["db1", "db2"]
    assert [item.get("href") for item in tree.xpath("//*[@class='lane'][1]//a")] == ["#event-1", "#event-5"]
    assert len(tree.xpath("//ol/li[starts-with(@id, 'event-')]")) == len(samples.TIME_LINE.marks)
    places = [
        float(item.rstrip("%")) for item in tree.xpath("//*[local-name()='rect']/@x | //*[local-name()='rect']/@width")
    ]
    assert places and all(0 <= place <= 100 for place in places)


@pytest.mark.parametrize("at", [2**63 - 1, -(2**63)])
def test_a_time_beyond_the_calendar_makes_no_endless_page(at: int) -> None:
    """The time of a failure on a remote node is reported by that node."""
    line = samples.TIME_LINE

    async def told(*_: object) -> TimeLine:
        return replace(
            line, incident=replace(line.incident, ended_at=at), marks=(*line.marks, replace(line.marks[-1], at=at))
        )

    cluster = StandIn()
    cluster.incident_timeline = told  # type: ignore[method-assign]
    assert len(page(cluster, f"/incidents/{samples.LOSS.id}").xpath("//*[@class='axis']/*")) < 10


def test_a_user_with_a_session_can_log_out() -> None:
    tree = page(StandIn(), "/")
    assert tree.xpath("//footer/form[@action='/leave']//input/@value") == [TOKEN]


def test_a_remote_node_says_what_it_is() -> None:
    remote = Node(name="far", id=0, votes=0, state="online", kind="remote")
    tree = page(StandIn(replace(samples.HEALTHY, nodes=(*samples.NODES, remote))), "/nodes/far")
    assert has_message(tree.text_content(), "pages.is-remote")


def test_old_page_names_the_other_nodes() -> None:
    tree = page(StandIn(), "/")
    assert tree.xpath("//*[@id='old']//a/@href") == ["https://db1.example:5561/", "https://db3.example:5561/"]
    assert tree.xpath("//*[@id='old']/@hidden")


def test_commands_in_a_text_are_marked_and_a_button_takes_the_place_of_one() -> None:
    notes = (
        Text(text="See `crm status` first"),
        Text(text="db1 waits: `quorate takeover now db1`"),
        Text(text="one ` alone"),
    )
    tree = page(StandIn(replace(samples.LOST, notes=notes)), "/")
    assert texts(tree, "//main/section[1]/p") == ["See crm status first", "one ` alone"]
    assert texts(tree, "//main/section[1]//code") == ["crm status"]


def test_manager_warnings_are_shown_in_the_language_of_the_reader() -> None:
    known, new = say("manager.watchdog-unarmed", node="db2"), say("manager.of-tomorrow")
    notes = (Text(text=in_words(known), localized_text=known), Text(text="Something new", localized_text=new))
    shown = replace(samples.HEALTHY, notes=notes)
    tree = page(StandIn(shown), "/", headers=CHINESE)
    assert texts(tree, "//main/section[1]/p") == [in_words(known, "chinese"), "Something new"]
    assert texts(tree, "//main/section[1]/p//*[@lang='en']") == ["Something new"]
    assert texts(page(StandIn(shown), "/"), "//main/section[1]/p") == [in_words(known), "Something new"]


@pytest.mark.parametrize("language", ["en", "zh"])
def test_hostile_texts_stay_texts(language: str) -> None:
    cluster = StandIn(samples.hostile())
    plain = page(StandIn(samples.LOST), "/")
    tree = page(cluster, "/", headers={"accept-language": language})
    paths = {path for path in tree.xpath("//main//a/@href") if path.startswith(("/resources", "/nodes"))}
    assert len(paths) >= 3
    for path in ("/", *sorted(paths)):
        tree = page(cluster, path, headers={"accept-language": language})
        assert "<img src=x" in tree.text_content()
        assert not tree.xpath("//img | //@onerror | //@*[contains(., 'javascript:')]")
        assert len(tree.xpath("//script")) == len(plain.xpath("//script"))
        assert "\u202e" not in tree.text_content()


def test_an_element_may_stand_in_two_places() -> None:
    name = element("b", "db1")
    assert written(element("p", name, element("i", name))).decode().endswith("<p><b>db1</b> <i><b>db1</b></i></p>")


def test_characters_that_are_invalid_in_xml_are_replaced() -> None:
    assert (
        written(element("p", "a\x00b\ud800c\ufffe", title="\x1b[31m"))
        .decode()
        .endswith('<p title="\ufffd[31m">a\ufffdb\ufffdc\ufffd</p>')
    )


def test_an_action_shows_its_effects_and_does_exactly_that() -> None:
    cluster = StandIn()
    app = application(cluster)
    tree = html.document_fromstring(ask(app, "GET", "/act/move?resource=database&node=db1&minutes=60").text)
    assert texts(tree, "//h1") == ["Move database to db1?"]
    assert samples.EFFECTS.text.text in tree.text_content()
    form = fields(tree)
    assert form["form-token"] == TOKEN and not cluster.done
    answer = send(app, "/act/move", form)
    assert cluster.done == [(Move(resource="database", node="db1", minutes=60), samples.HEALTHY.etag)]
    assert answer.status == 303 and answer.headers["location"].startswith("/resources/database?done=")
    assert texts(
        html.document_fromstring(ask(app, "GET", answer.headers["location"]).text), "//main/p[@role='status']"
    ) == ["It is done"]


def test_an_outdated_action_does_nothing_and_shows_the_new_effects() -> None:
    cluster = StandIn()
    app = application(cluster)
    form = fields(html.document_fromstring(ask(app, "GET", "/act/standby?node=db1").text))
    cluster.status_now = replace(samples.HEALTHY, etag="42-1")
    answer = send(app, "/act/standby", form)
    tree = html.document_fromstring(answer.text)
    assert answer.status == 412 and not cluster.done
    assert has_message(tree.text_content(), "pages.overtaken")
    assert fields(tree)["etag"] == "42-1"


def test_manual_fencing_requires_typing_the_name() -> None:
    cluster = StandIn()
    app = application(cluster)
    tree = html.document_fromstring(ask(app, "GET", "/act/fence?node=db1&action=off").text)
    assert texts(tree, "//label") == ["Type db1 to confirm"]
    send(app, "/act/fence", {**fields(tree), "confirm": "db1"})
    assert cluster.done[0][0] == Fence(node="db1", action="off", confirm="db1")


def test_a_question_is_answered() -> None:
    cluster = StandIn(samples.LOST)
    app = application(cluster)
    path = html.document_fromstring(ask(app, "GET", "/").text).xpath("//a[text()='Fail over now']/@href")[0]
    tree = html.document_fromstring(ask(app, "GET", path).text)
    assert texts(tree, "//main//button") == ["Fail over now"]
    assert send(app, "/act/answer", fields(tree)).status == 303
    assert cluster.done[0][0] == Answer(question="17", word="now")


def test_a_staged_change_is_made_or_dropped() -> None:
    cluster = StandIn()
    app = application(cluster)
    form = fields(html.document_fromstring(ask(app, "GET", "/changes/c1").text))
    assert send(app, "/changes/c1", {**form, "do": "commit"}).status == 303
    assert send(app, "/changes/c1", {**form, "do": "drop"}).status == 303
    assert cluster.done == [("commit c1", samples.EFFECTS.etag), ("drop c1", "")]
    assert send(app, "/changes/c1", form).status == 400


@pytest.mark.parametrize(
    "path, status",
    [
        ("/resources/none", 404),
        ("/nodes/none", 404),
        ("/incidents/none", 404),
        ("/act/none", 400),
        ("/act/move", 400),
        ("/act/standby?node=db1&on=perhaps", 400),
        ("/act/move?resource=a&minutes=x", 400),
    ],
)
def test_a_wrong_address_gets_a_page_that_says_so(path: str, status: int) -> None:
    tree = page(StandIn(), path, status=status)
    assert len(texts(tree, "//h1")) == 1 and tree.xpath("//a[@href='/']")


def test_a_form_without_seen_effects_does_nothing() -> None:
    cluster = StandIn()
    assert send(application(cluster), "/act/standby", {"node": "db1"}).status == 400
    assert not cluster.done


def test_a_refusal_is_shown_and_nothing_is_done() -> None:
    cluster = StandIn()
    cluster.refuses = RequestRefused(403, "insufficient-priv", "guest may not do this")
    app = application(cluster)
    answer = send(app, "/act/standby", {"node": "db1", "etag": "41-7"})
    assert answer.status == 403 and "guest may not do this" in answer.text
    cluster.refuses = RequestRefused(409, "busy", "The node is joining")
    answer = send(app, "/act/standby", {"node": "db1", "etag": "41-7"})
    assert (
        answer.status == 409
        and "Nothing was done. The node is joining" in html.document_fromstring(answer.text).text_content()
    )


def test_when_the_answer_was_lost_the_page_does_not_say_that_nothing_was_done() -> None:
    cluster = StandIn()
    cluster.refuses = _outcome_unknown_error(ManagerUnavailable("The connection was lost"))
    answer = send(application(cluster), "/act/standby", {"node": "db1", "etag": "41-7"})
    tree = html.document_fromstring(answer.text)
    assert answer.status == 504 and texts(tree, "//h1") == ["It is not known yet whether this was done"]
    assert has_message(tree.text_content(), "pages.send-again") and "Idempotency-Key" not in tree.text_content()


def test_a_remedy_is_a_command_or_a_sentence() -> None:
    cluster = StandIn()
    cluster.refuses = RequestRefused(403, "scope", "No", remedy="See `crm status` first")
    tree = html.document_fromstring(send(application(cluster), "/act/standby", {"node": "db1", "etag": "41-7"}).text)
    assert texts(tree, "//main//code") == ["crm status"] and "What to do: See crm status first" in " ".join(
        texts(tree, "//main//p")
    )
    cluster.refuses = RequestRefused(403, "scope", "No", remedy="quorate console open")
    tree = html.document_fromstring(send(application(cluster), "/act/standby", {"node": "db1", "etag": "41-7"}).text)
    assert texts(tree, "//main//code") == ["quorate console open"]


def test_a_refusal_of_the_manager_is_shown_in_the_language_of_the_reader() -> None:
    sentence = say("refusals.no-history", resource="web", node="token=hunter2")
    cluster = StandIn()
    cluster.refuses = refusal_for_answer(
        protocol.Reply(serial=1, rc=105, message=in_words(sentence), localized_message=sentence)
    )
    answer = ask(application(cluster), "POST", "/act/standby", headers=FORM | CHINESE, body=b"node=db1&etag=41-7")
    assert (
        answer.status == 404
        and "web 在" in answer.text
        and "上没有历史记录" in answer.text
        and "hunter2" not in answer.text
    )
    request = Request({"type": "http", "method": "GET", "path": "/api/v1/status", "headers": [], "server": ("n1", 443)})
    problem = json.loads(bytes(refusal_response(request, cluster.refuses).body))
    assert problem["said"]["code"] == "refusals.no-history" and problem["said"]["fields"]["resource"] == "web"


def test_when_the_manager_is_down_the_page_still_links_the_others() -> None:
    cluster = StandIn()
    app = application(cluster)
    assert ask(app, "GET", "/").status == 200
    cluster.is_down = True
    answer = ask(app, "GET", "/", headers={"accept": "text/html"})
    tree = html.document_fromstring(answer.text)
    assert answer.status == 503 and texts(tree, "//h1") == ["The cluster does not answer"]
    assert tree.xpath("//main//a[@href='https://db1.example:5561/']")


@pytest.mark.parametrize(
    "accepted, language",
    [
        ("", "english"),
        ("zh-CN,en;q=0.5", "chinese"),
        ("de,en;q=0.7,zh;q=0.3", "english"),
        ("en;q=0,zh", "chinese"),
        ("zh;q=x", "english"),
    ],
)
def test_the_browser_chooses_the_language(accepted: str, language: str) -> None:
    assert language_of(accepted) == language


def test_groups_in_clones_are_found() -> None:
    inner = Resource(id="inner", kind="group", state="running", children=(samples.running("deep", "db1"),))
    outer = Resource(id="outer", kind="clone", state="running", children=(inner,))
    tree = page(StandIn(replace(samples.HEALTHY, resources=(outer,))), "/resources/deep")
    assert texts(tree, "//main/nav") == ["\u2039 inner"]


def test_an_instance_of_a_clone_has_no_buttons() -> None:
    clone = Resource(id="lock", kind="clone", state="running", children=(samples.running("lock:0", "db1"),))
    cluster = StandIn(replace(samples.HEALTHY, resources=(clone,)))
    for path, has_some in (("/resources/lock", True), ("/resources/lock:0", False)):
        assert bool(page(cluster, path).xpath("//main//a[starts-with(@href, '/act/')]")) is has_some, path


def test_a_change_is_proved_before_it_is_made() -> None:
    cluster = StandIn()
    tree = page(cluster, "/changes/faster-checks")
    assert "With this change, 1 fault ends worse than now" in texts(tree, "//main//p/span")
    (link,) = tree.xpath("//main//a[starts-with(@href, '/proof')]/@href")
    tree = page(cluster, link)
    assert texts(tree, "//h1") == ["With this change, 1 fault ends worse than now"]
    assert texts(tree, "//main//section//li")[0].startswith(
        "db1 loses power Worse: Services are unavailable for about 8 s (now: 3 s)"
    )
    app = application(cluster)
    assert send(app, "/proof", fields(tree)).headers["location"] == link and cluster.done == [
        ("prove faster-checks", "")
    ]


def test_a_proof_says_which_fencing_does_not_work_and_that_the_cluster_is_in_maintenance() -> None:
    text = " ".join(page(StandIn(), "/proof").text_content().split())
    assert "Fencing does not work: fence-db2 fences nobody: the start has failed on every node" in text
    assert has_message(text, "pages.proof-maintained")


def test_the_outcome_without_the_change_is_shown_in_the_language_of_the_reader(monkeypatch: pytest.MonkeyPatch) -> None:
    worse = replace(samples.FAULTS[0], change="worse", previous_verdict="SURVIVES")
    monkeypatch.setattr(samples, "PROOFS", (replace(samples.PROOFS[1], faults=(worse,)),))
    (fault,) = texts(page(StandIn(), "/proof?change=faster-checks", headers=CHINESE), "//main//section//li")
    assert "（现在：没有服务中断）" in fault


@pytest.mark.parametrize("change", ["", "faster-checks"])
def test_a_fault_that_could_not_be_simulated_does_not_count_as_passed(change: str) -> None:
    unknown = replace(samples.FAULTS[2], verdict="not-played", why="a mistake")
    proof = replace(samples.PROOFS[0], change=change, faults=(samples.FAULTS[2], unknown))
    assert headline(Localizer("english", 0), proof) == "Not simulated: db3 loses power"
    assert headline(Localizer("english", 0), replace(proof, faults=(unknown,) * 4)).endswith("db3 loses power, ...")


@pytest.mark.parametrize("path", ["/resources/web", "/nodes/db1"])
def test_maintenance_ends_where_it_began(path: str) -> None:
    """The link ends maintenance of the whole cluster or of the service's node, whichever is in effect."""
    unwatched = replace(samples.WEB, is_maintenance=True)
    whole = replace(samples.HEALTHY, is_maintenance=True, resources=(unwatched,))
    tree = page(StandIn(whole), path)
    assert tree.xpath("//main//a[contains(@href, '/act/maintenance')]/@href") == ["/act/maintenance?on=false"]
    assert "The whole cluster is in maintenance. It ends for all nodes and services at once." in texts(
        tree, "//main//p"
    )
    nodes = (replace(samples.NODES[0], is_maintenance=True), *samples.NODES[1:])
    tree = page(StandIn(replace(samples.HEALTHY, nodes=nodes, resources=(unwatched,))), path)
    assert tree.xpath("//main//a[contains(@href, '/act/maintenance')]/@href") == ["/act/maintenance?node=db1&on=false"]


def test_static_files_are_kept_by_the_browser() -> None:
    app = application(StandIn())
    for path in page(StandIn(), "/").xpath("//link/@href | //script/@src"):
        answer = ask(app, "GET", path)
        assert answer.status == 200 and "immutable" in answer.headers["cache-control"]
        packed = ask(app, "GET", path, headers={"accept-encoding": "gzip, br"})
        assert packed.headers["content-encoding"] == "gzip" and gzip.decompress(packed.body) == answer.body
    # The next release serves different content at this path.
    assert ask(app, "GET", "/static/page.css").headers["cache-control"] == "max-age=300"
    assert ask(app, "GET", "/static/routes.py").status == 404


def test_the_page_of_a_node_shows_its_promise() -> None:
    promise = Promise(off_ms=7_000, has_watchdog=True, reason="auto")
    entry = protocol.NodePromise(node="n1", promise=promise, failover_ms=9_570, is_assumed=False)
    status = read(reply(promises=(entry,)))
    assert [node.self_fence_ms for node in status.nodes] == [7_000, 0]
    assert "n1 is reset by its watchdog if it is cut off for 7 s" in page(StandIn(status), "/nodes/n1").text_content()
    assert "被暂停的虚拟机" in page(StandIn(status), "/nodes/n1", headers=CHINESE).text_content()
    assert "watchdog" not in page(StandIn(status), "/nodes/n2").text_content()
