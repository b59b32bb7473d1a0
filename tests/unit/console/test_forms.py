"""The console shows and edits the configuration: from the form or the API to the CIB of a real manager core."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from lxml import html

from quorate.base.timestamps import timestamp
from quorate.model.messages.console_logins import AuthenticatedUser, NodeQuery
from quorate.peer_requests.visitors.judge import ConsoleRequestRefused
from quorate.peer_requests.visitors.node_queries import require_permission
from quorate.tools.report.excerpts import log_excerpt
from tests import REPO_ROOT, build
from tests.console.site import HOSTILE, Site, install_agents, running
from tests.waiting import PATIENCE_SECONDS

from . import standing

DUMMY = "ocf:pacemaker:Dummy"
EDIT_WEB = "/configuration/edit/web"
WITH_RULES = b"""<resources><primitive id="ruled" class="ocf" provider="pacemaker" type="Dummy">
<instance_attributes id="ruled-n2"><rule id="ruled-rule" score="INFINITY">
<expression id="ruled-if" attribute="#uname" operation="eq" value="n2"/></rule><nvpair id="ruled-n2-state" name="state" value="/n2"/>
</instance_attributes><instance_attributes id="ruled-all"><nvpair id="ruled-url" name="url" value="https://anna:hunter2@db/"/>
</instance_attributes><operations><op id="ruled-check" name="monitor" interval="10s" timeout="20s" start-delay="5s"/></operations>
</primitive></resources>"""
WITH_TEMPLATE = b"""<resources><template id="base" class="ocf" provider="pacemaker" type="Address">
<instance_attributes id="base-all"><nvpair id="base-ip" name="ip" value="192.0.2.9"/></instance_attributes></template>
<primitive id="derived" template="base"/></resources>"""
WITH_SETS = b"""<constraints><rsc_order id="chain"><resource_set id="chain-set"><resource_ref id="db"/><resource_ref id="web"/>
</resource_set></rsc_order></constraints>"""


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    install_agents(tmp_path / "ocf")
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))
    manager = standing.cluster()
    manager.change(WITH_RULES, "resources")
    manager.change(WITH_SETS, "constraints")
    with running(tmp_path, manager) as instance:
        yield instance


def value(site: Site, owner: str, name: str) -> list[str]:
    return site.stored(f"//*[@id='{owner}']/*/nvpair[@name='{name}']/@value")


def test_pages_show_the_definition_and_never_a_secret(site: Site) -> None:
    text = site.page("/resources/ruled").text_content()
    assert "https://anna:******@db/" in text and "interval=10s timeout=20s" in text and "#uname eq n2" in text
    assert "chain" in site.page("/resources/web").text_content()
    for path in ("/resources/web", "/configuration", EDIT_WEB, "/configuration/edit/ruled", "/api/v1/definitions"):
        answer = site.request("GET", path)
        assert answer.status == 200 and "s3cret" not in answer.text and "hunter2" not in answer.text, path


def test_a_new_resource_gets_the_agents_operations_and_survives_an_error(site: Site) -> None:
    form = site.page("/configuration/new/resource?agent=address")
    assert form.xpath("//details//select[@name='p.verbose']") and not form.xpath("//details//input[@name='p.ip']")
    refused = site.submit(form, {"id": "vip", "group": "shop", "p.state": HOSTILE, "p.passwd": "typed-secret"})
    assert refused.status == 422 and "'ip' is missing" in refused.text
    assert "typed-secret" not in refused.text and "<script>doc" not in refused.text
    form = html.document_fromstring(refused.text)
    assert form.xpath("//input[@name='p.passwd']/@required")
    staged = site.submit(form, {"p.ip": "192.0.2.9", "p.passwd": "typed-secret"})
    assert "typed-secret" not in site.request("GET", staged.headers["location"]).text
    site.commit(staged)
    assert [value(site, "vip", name) for name in ("state", "passwd", "verbose")] == [[HOSTILE], ["typed-secret"], []]
    assert site.stored("//group[@id='shop']/primitive[@id='vip']//op[@name='monitor']/@interval") == ["10s", "11s"]


def test_an_untouched_secret_stays_and_a_mask_is_never_stored(site: Site) -> None:
    site.commit(site.submit(site.page(EDIT_WEB), {"p.state": "/new"}))
    assert (value(site, "web", "state"), value(site, "web", "passwd")) == (["/new"], ["s3cret"])
    site.commit(site.edit({"do": "update", "id": "web", "parameters": {"passwd": "******", "state": ""}}))
    assert (value(site, "web", "state"), value(site, "web", "passwd")) == ([], ["s3cret"])
    for name, parameters in (("db", {"passwd": "******"}), ("ruled", {"url": "https://anna:******@other/"})):
        assert (
            site.edit({"do": "update", "id": name, "parameters": parameters}).json["said"]["code"]
            == "state.masked-value"
        )
    site.commit(site.submit(site.page(EDIT_WEB), {"unset.p.passwd": "on"}))
    assert value(site, "web", "passwd") == []


def test_what_a_form_does_not_show_is_kept(site: Site) -> None:
    form = site.page("/configuration/edit/ruled")
    assert site.submit(form, {}).status == 409  # An untouched form changes nothing.
    site.commit(site.submit(form, {"p.state": "/all", "op.ruled-check.timeout": "30s"}))
    assert value(site, "ruled", "state") == ["/n2", "/all"] and value(site, "ruled", "url") == [
        "https://anna:hunter2@db/"
    ]
    assert site.stored("//op[@id='ruled-check'][@timeout='30s']/@start-delay") == ["5s"]
    site.commit(site.submit(site.page("/configuration/edit/chain"), {"a.kind": "Optional"}))
    assert site.stored("//rsc_order[@kind='Optional']//resource_ref/@id") == ["db", "web"]


def test_an_outdated_form_is_refused_and_does_not_undo_the_other_change(site: Site) -> None:
    form = site.page(EDIT_WEB)
    site.commit(site.edit({"do": "update", "id": "web", "parameters": {"url": "theirs"}}))
    refused = site.submit(form, {"p.state": "/mine"})
    assert refused.status == 412
    site.commit(site.submit(html.document_fromstring(refused.text), {}))
    assert (value(site, "web", "url"), value(site, "web", "state")) == (["theirs"], ["/mine"])


def test_containers_constraints_and_properties(site: Site) -> None:
    fields = {"id": "both", "member.0": "db", "member.1": "web"}
    site.commit(site.submit(site.page("/configuration/new/group"), fields))
    refusal = site.edit({"do": "update", "id": "both", "members": ["web", "db"]})
    assert refusal.status == 422 and "(chain)" in refusal.text  # The members keep their own order.
    for path, fields in (
        ("edit/chain", {"do": "delete"}),
        ("edit/both", {"member.0": "web", "member.1": "db", "m.resource-stickiness": "5"}),
        ("new/clone?resource=ruled", {"id": "copies", "m.promotable": "true"}),
        ("new/location?resource=both", {"id": "home", "a.node": "n2", "a.score": "-inf"}),
        ("new/colocation", {"id": "near", "a.rsc": "both", "a.with-rsc": "copies", "a.with-rsc-role": "Promoted"}),
        (
            "new/order",
            {
                "id": "after",
                "a.first": "copies",
                "a.first-action": "promote",
                "a.then": "both",
                "a.then-action": "start",
            },
        ),
        ("edit/cib-bootstrap-options", {"p.no-quorum-policy": "freeze"}),
    ):
        site.commit(site.submit(site.page(f"/configuration/{path}"), fields))
    assert site.stored("//group/primitive/@id") == ["web", "db"] and value(site, "web", "passwd") == ["s3cret"]
    assert value(site, "copies", "promotable") == ["true"] and site.stored("//rsc_location/@score") == ["-INFINITY"]
    assert site.stored("//rsc_colocation/@score | //rsc_order/@first-action") == ["INFINITY", "promote"]
    assert site.stored("//crm_config//nvpair[@name='no-quorum-policy']/@value") == ["freeze"]
    for name in ("home", "ruled"):
        site.commit(site.submit(site.page(f"/configuration/edit/{name}"), {"do": "delete"}))
    assert site.stored("//constraints/* | //clone") == []


def test_bad_edits_get_one_clear_message(site: Site) -> None:
    cases: list[tuple[dict[str, Any], int, str]] = [
        ({"do": "delete", "id": "web"}, 409, "Stop it first"),
        ({"do": "delete", "id": "all"}, 404, "no resource"),
        ({"do": "create", "id": "web", "kind": "primitive", "agent": DUMMY}, 409, "in use"),
        ({"do": "create", "id": "a b", "kind": "primitive", "agent": DUMMY}, 422, "a b"),
        ({"do": "create", "id": "x", "kind": "primitive", "agent": "ocf:pacemaker:../pacemaker/Dummy"}, 422, "Dummy"),
        ({"do": "create", "id": "x", "kind": "primitive", "agent": "ocf:pacemaker:None"}, 422, "not installed"),
        ({"do": "create", "id": "x", "kind": "group", "members": ["none"]}, 422, "none"),
        ({"do": "create", "id": "x", "kind": "clone"}, 422, "members"),
        ({"do": "update", "id": "web", "parameters": {"stat": "x"}}, 422, "did you mean"),
        ({"do": "update", "id": "web", "parameters": {"state": "\x00"}}, 422, "web"),
        ({"do": "update", "id": "web", "agent": DUMMY}, 422, "agent cannot be set"),
        ({"do": "update", "id": "web", "operations": [{"name": "monitor", "interval": "soon"}]}, 201, "ignores it"),
        ({"do": "update", "id": "chain", "attributes": {"first": "db"}}, 422, "first cannot be set"),
        (
            {"do": "update", "id": "cib-bootstrap-options", "parameters": {"no-quorum-policy": "x"}},
            422,
            "no-quorum-policy",
        ),
        ({"do": "update", "id": "web", "meta": {f"m{number}": "1" for number in range(5001)}}, 422, "at most"),
        ({"do": "update", "id": "web", "params": {}}, 422, "params"),
    ]
    answers = [(edit, status, words, site.edit(edit)) for edit, status, words in cases]
    assert [
        (edit, answer.text)
        for edit, status, words, answer in answers
        if answer.status != status or words not in answer.text
    ] == []
    assert site.request("POST", "/api/v1/edits", json.dumps({"edits": [{"do": "delete", "id": "chain"}]})).status == 422


def test_the_limit_of_values_is_not_shared_by_the_edits_of_a_request(site: Site) -> None:
    edit = {"do": "update", "id": "web", "meta": {"a": "1", **{f"m{number}": "" for number in range(3000)}}}
    assert site.edit(edit, edit).status == 201


def test_the_example_of_the_manual(site: Site) -> None:
    example = (REPO_ROOT / "docs/reference/console-api.md").read_text().partition("```json\n")[2].partition("```")[0]
    site.commit(site.edit(*json.loads(example)["edits"]))
    assert value(site, "web", "resource-stickiness") == ["100"] and site.stored("//rsc_location/@node") == ["n1"]


def test_acls_and_scopes_hold(site: Site) -> None:
    site.log_in("webmaster")
    assert [entry["id"] for entry in site.request("GET", "/api/v1/definitions").json["definitions"]] == [
        "web",
        "fencing_topology",
        "rsc-options",
        "op-options",
        "cib-bootstrap-options",
    ]
    assert site.request("GET", "/configuration/edit/db").status == 404
    assert "Last change" not in site.page("/resources/web").text_content()
    assert site.submit(site.page(EDIT_WEB), {"p.state": "/x"}).status == 403
    for path in ("/api/v1/history", "/history"):
        assert site.request("GET", path).status == 403, path
    assert site.request("POST", "/api/v1/resources/web/restart").status == 403
    site.log_in("mover")
    site.commit(site.submit(site.page("/configuration/new/location?resource=db"), {"id": "home", "a.node": "n2"}))
    assert site.edit({"do": "create", "id": "x", "kind": "primitive", "agent": DUMMY}).status == 403
    site.log_in("root", "operate")
    assert not site.page("/configuration").xpath("//a[contains(@href, '/new/') or contains(@href, '/edit/')]")
    for path in (EDIT_WEB, "/configuration/new/group", "/api/v1/agents", f"/api/v1/agents/{DUMMY}"):
        assert site.request("GET", path).status == 403, path
    assert site.edit({"do": "delete", "id": "chain"}).status == 403


@pytest.mark.parametrize(
    ("principal", "subjects"),
    [
        (AuthenticatedUser(user="root", scope="configure"), {"agents", "metadata", "history", "log"}),
        (AuthenticatedUser(user="root", scope="operate"), {"history", "log"}),
        (AuthenticatedUser(user="root", scope="read"), {"history"}),
        (AuthenticatedUser(user="anna", scope="configure", is_restricted=True), {"agents", "metadata"}),
        (AuthenticatedUser(user="", incident="n2-boot"), set()),
    ],
)
def test_who_may_read_what_on_the_node(principal: AuthenticatedUser, subjects: set[str]) -> None:
    permitted = set()
    for subject in ("agents", "metadata", "history", "log"):
        with suppress(ConsoleRequestRefused):
            require_permission(principal, NodeQuery(proof="", subject=subject))
            permitted.add(subject)
    assert permitted == subjects


def test_a_restart_that_cannot_stop_the_resource_restores_its_role(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "quorate.console.live.actions.WAIT_SECONDS_MAX", 0
    )  # No agent runs here, so nothing ever stops.
    monkeypatch.setattr("quorate.console.live.actions.RESTART_POLL_SECONDS", 0)
    site.log_in("root", "operate")
    preview = site.request("POST", "/api/v1/resources/db/restart?dry_run=true").json
    assert set(preview["text"]["said"]["fields"]["names"]) == {"db", "web"}
    assert site.request("POST", "/api/v1/resources/ruled/restart").json["said"]["code"] == "forms.cannot-restart"
    assert site.request("POST", "/api/v1/resources/db/restart").json["code"] == "not-stopped"
    assert site.stored("//*[@id='db']/meta_attributes") and value(site, "db", "target-role") == []


def test_the_log_is_masked_and_bounded(tmp_path: Path) -> None:
    (tmp_path / "log").write_text(f"{timestamp()} n1 manager error failed: passwd=s3cret\n" * 1_200)
    excerpt = log_excerpt(str(tmp_path / "log"), 0, 2**32)
    assert (len(excerpt.lines), excerpt.omitted_lines) == (1_000, 200) and excerpt.lines[0].endswith("passwd=******")


def test_a_preview_times_the_outage_in_a_simulated_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with running(tmp_path, standing.cluster(), build.settings()) as site:
        previews = []
        for seconds in (PATIENCE_SECONDS, 0):
            monkeypatch.setattr("quorate.console.live.actions.SIMULATION_SECONDS_MAX", seconds)
            previews.append(site.request("POST", "/api/v1/nodes/n1/standby?dry_run=true").json)
    simulated, estimated = previews
    assert estimated["etag"] == simulated["etag"] and simulated["stopped_s"].keys() == {"web", "db"}
    assert not {note["code"] for note in simulated["findings"]} & {"forms.not-simulated", "timing.failed"}
    assert simulated["stopped_s"] != estimated["stopped_s"]
    assert estimated["findings"][-1]["code"] == "forms.not-simulated"


def add_dummy(site: Site, name: str, content: str) -> None:
    primitive = f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy">{content}</primitive>'
    site.manager.change(f"<resources>{primitive}</resources>".encode(), "resources")


@pytest.mark.parametrize(
    "text",
    [
        '{"password":"hunter2","a":1}',
        r"{\"password\": \"hunter2\"} a=1",
        "pass phrase: hunter2 a=1",
        r'token="x\"hunter2" a=1',
    ],
)
def test_a_secret_inside_a_value_is_neither_previewed_nor_replaced_by_its_mask(site: Site, text: str) -> None:
    add_dummy(
        site,
        "deep",
        f"<instance_attributes id='d'><nvpair id='d-1' name='state' value='{text}'/></instance_attributes>",
    )
    form = site.page("/configuration/edit/deep")
    staged = site.submit(form, {"p.url": "new"})
    assert "hunter2" not in site.request("GET", staged.headers["location"]).text
    (shown,) = form.xpath("//input[@name='p.state']/@value")
    assert "hunter2" not in html.tostring(form, encoding="unicode")
    assert site.submit(form, {"p.state": shown.replace("1", "2")}).status == 422


def test_of_two_sets_the_one_with_the_higher_score_is_shown(site: Site) -> None:
    sets = "".join(
        f'<instance_attributes id="s{score}" score="{score}"><nvpair id="s{score}-1" name="state" value="/{score}"/></instance_attributes>'
        for score in (1, 5)
    )
    add_dummy(site, "scored", sets)
    assert site.page("/configuration/edit/scored").xpath("//input[@name='p.state']/@value") == ["/5"]


def test_the_kind_of_an_order_replaces_its_score(site: Site) -> None:
    site.manager.change(
        b'<constraints><rsc_order id="old" first="db" then="web" score="0"/></constraints>', "constraints"
    )
    form = site.page("/configuration/edit/old")
    assert "order old" in form.text_content()
    site.commit(site.submit(form, {"a.kind": "Mandatory"}))
    assert site.stored("//*[@id='old']/@kind | //*[@id='old']/@score") == ["Mandatory"]


def test_slips_of_the_finger_are_pointed_out(site: Site) -> None:
    form = site.page(EDIT_WEB)
    assert site.submit(form, {"p.state": "/new", "op.+0.interval": "30s"}).status == 422
    staged = site.submit(form, {"p.state": "/new "})
    assert "state begins or ends with a space" in site.page(staged.headers["location"]).text_content()


def test_a_resource_that_is_based_on_a_template_offers_its_agents_parameters(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    install_agents(tmp_path / "ocf")
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))
    manager = standing.cluster()
    manager.change(WITH_TEMPLATE, "resources")
    with running(tmp_path, manager) as site:
        form = site.page("/configuration/edit/derived")
        assert form.xpath("//select[@name='p.verbose']")
        assert form.xpath("//input[@name='p.ip']") and not form.xpath("//input[@name='p.ip']/@required")
        site.commit(site.submit(form, {"p.state": "/derived"}))
        assert value(site, "derived", "state") == ["/derived"] and value(site, "derived", "ip") == []
        assert site.stored("//primitive[@id='derived']/@type") == []
