"""The overview shows addresses, one cause of an outage and its next step, and repeats nothing."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.console.actions.trial import command_of
from quorate.console.cluster import Principal
from quorate.console.values import Mark, Move, Outage, Text
from quorate.model.messages.doctor_report import DoctorReport, ReportedFinding
from quorate.model.messages.protocol import WaitReason
from quorate.model.sentences import say
from tests.console import samples
from tests.console.outages import ADDRESS, ERROR, HEALTHY, OUTAGES, UNMANAGED, ReplyCluster
from tests.console.standin import StandIn
from tests.unit.diagnosis.doctor.ready_verdicts import with_ready_verdict

from .pages_helpers import page
from .readings_helpers import AT


def test_the_navigation_bar_marks_the_page_and_is_hidden_from_an_alert_link() -> None:
    tree = page(StandIn(), "/history")
    assert tree.xpath("//header/nav/a/@href") == ["/", "/configuration", "/history", "/doctor"]
    assert tree.xpath("//header//a[@aria-current]/@href") == ["/history"]
    recipient = Principal("", "read", samples.LOSS.id)
    assert not page(StandIn(), f"/incidents/{samples.LOSS.id}", who=recipient).xpath("//nav")


@pytest.mark.parametrize(("is_restricted", "links"), [(True, []), (False, ["/history", "/doctor"])])
def test_the_navigation_bar_omits_the_pages_that_acls_refuse(is_restricted, links) -> None:
    tree = page(StandIn(), "/", who=Principal("guest", is_restricted=is_restricted))
    assert tree.xpath("//header/nav/a/@href") == ["/", "/configuration", *links]


@pytest.mark.parametrize("reply", [HEALTHY, OUTAGES["standby"]])
def test_a_service_shows_its_address(reply) -> None:
    assert page(ReplyCluster(reply), "/").xpath("//*[@aria-labelledby='services']//code/text()") == [ADDRESS]


@pytest.mark.parametrize(
    ("findings", "fields", "level"),
    [
        ({}, {}, "ok"),
        ({"fencing-untested": "warning"}, {}, "warning"),
        ({"one-path": "unsafe"}, {}, "warning"),
        ({}, {"accepted": (("fencing-disabled", "a lab"),)}, "warning"),
        ({}, {"uninspected": ("n2",)}, "notice"),
    ],
)
def test_the_cluster_of_the_tutorial_is_green_and_a_riskier_one_is_not(findings, fields, level: str) -> None:
    cluster, text = ReplyCluster(with_ready_verdict(HEALTHY, AT + 60)), {"english": "One cable"}
    reported = tuple(
        ReportedFinding(code=code, severity=severity, problem=text, location=text, remedy=text)
        for code, severity in ({"one-path": "warning", "shared-power": "advice"} | findings).items()
    )
    cluster.report = DoctorReport(at=0, findings=reported, **fields)
    tree = page(cluster, "/")
    assert tree.xpath("//main/section[1]/@class") == [f"verdict {level}"]
    assert "One cable" in tree.text_content() and "All is well" not in tree.text_content()


@pytest.mark.parametrize(
    ("name", "preview", "phrase"),
    [
        ("crash-loop", "/act/move?resource=web&minutes=0&source=n1", ERROR),
        ("failed-start", "/act/cleanup?resource=", ERROR),
        ("failed-stop", "/act/cleanup?resource=", "stop it by hand"),
        ("standby", "/act/standby?node=n1&on=false", "No node can run"),
    ],
)
def test_an_outage_has_one_cause_and_one_button(name: str, preview: str, phrase: str) -> None:
    cluster = ReplyCluster(OUTAGES[name])
    tree = page(cluster, "/")
    (link,) = tree.xpath("//main/section[1]//a/@href")
    assert link.startswith(preview)
    assert phrase in " ".join(tree.xpath("//main/section[1]/p/text()")) and tree.text_content().count(phrase) == 1
    tree = page(cluster, "/", who=Principal("guest", "read"))
    assert not tree.xpath("//a[starts-with(@href, '/act/')]") and tree.xpath("//main/section[1]/p/code")


@pytest.mark.parametrize(
    ("commands", "links"),
    [
        (("crm configure set template.start.timeout 60s",), ["/resources/web"]),
        (("crm resource manage web",), ["/configuration/edit/web"]),
        (("crm resource ban db-clone n2",), ["/act/move?resource=db-clone&minutes=0&source=n2"]),
        (
            ("crm configure set server.start.timeout 60s", "crm resource cleanup server"),
            ["/configuration/edit/server", "/act/cleanup?resource=server"],
        ),
    ],
)
def test_the_buttons_follow_the_advice(commands, links) -> None:
    status = ReplyCluster(OUTAGES["failed-start"]).status_now
    status = replace(status, outage=replace(status.outage, commands=commands))
    assert page(StandIn(status), "/").xpath("//main/section[1]//a/@href") == links


def test_a_move_from_a_node_is_a_ban() -> None:
    assert command_of(Move(resource="web", source="n1"))[2:] == ("--ban", "--resource", "web", "--node", "n1")
    with pytest.raises(ValueError, match="cannot be combined"):
        Move(resource="web", source="n1", node="n2")


@pytest.mark.parametrize("name", ["web", "server"])
@pytest.mark.parametrize("outage", ["crash-loop", "failed-start", "failed-stop"])
def test_only_the_list_of_failures_quotes_the_error(outage: str, name: str) -> None:
    tree = page(ReplyCluster(OUTAGES[outage]), f"/resources/{name}")
    assert tree.text_content().count(ERROR) == len(tree.xpath("//*[@aria-labelledby='failures']//q")) > 0


def test_a_group_is_not_offered_a_node_where_a_member_failed_to_start() -> None:
    tree = page(ReplyCluster(OUTAGES["failed-start"]), "/resources/web")
    assert "Can run here" not in tree.text_content() and not tree.xpath("//*[@aria-labelledby='where']//a")


def test_a_stopped_member_of_an_unmanaged_group_blames_no_other_member() -> None:
    assert "vip cannot run here" not in page(ReplyCluster(UNMANAGED), "/resources/server").text_content()


def test_the_pauses_of_a_crash_loop_are_details() -> None:
    wait = WaitReason(code="slowed-down", text="throttled", localized_text=say("manager.any", resource="server"))
    tree = page(ReplyCluster(replace(OUTAGES["crash-loop"], wait_reasons=(wait,), banners=(wait.text,))), "/")
    assert [parent.tag for parent in tree.xpath("//p[.='throttled']/..")] == ["details"]


@pytest.mark.parametrize("questions", [(), samples.LOST.questions])
def test_a_disabled_fence_device_has_one_button(questions) -> None:
    device, note = replace(samples.FENCES[0], state="disabled"), Text(text="Run `crm resource start fence-db1`")
    status = replace(samples.LOST, resources=(device,), notes=(note,), questions=questions, outage=Outage())
    assert len(page(StandIn(status), "/").xpath("//a[starts-with(@href, '/act/run?resource=fence-db1')]")) == 1


def test_a_second_problem_is_never_collapsed() -> None:
    status = ReplyCluster(OUTAGES["crash-loop"]).status_now
    notes = (*status.notes, Text(text="other: error", level="error"), Text(text="other: risk", level="warning"))
    tree = page(StandIn(replace(status, notes=notes)), "/")
    assert len(tree.xpath("//p[starts-with(., 'other:')][not(ancestor::details)]")) == 2


@pytest.mark.parametrize("name", ["web", "server"])
def test_a_failed_member_and_its_group_rate_the_nodes_alike(name: str) -> None:
    tree = page(ReplyCluster(OUTAGES["crash-loop"]), f"/resources/{name}")
    assert tree.xpath("//*[@aria-labelledby='where']//h3/span/text()") == ["Has failed here", "Can run here"]
    assert not tree.xpath("//*[@aria-labelledby='where']//*[@class='mark ok']")


def test_repeated_incidents_are_collapsed() -> None:
    incidents = tuple(replace(samples.EARLIER, id=str(number)) for number in range(7))
    (row,) = page(StandIn(replace(samples.HEALTHY, incidents=incidents)), "/").xpath("//*[@id='earlier']/../ul/li")
    assert row.xpath(".//summary/text()") == ["6 times before"] and len(row.xpath(".//a")) == 7


def test_repeated_events_keep_the_first_and_the_last(monkeypatch: pytest.MonkeyPatch) -> None:
    marks = tuple(
        Mark(at=samples.NOW + number, node="db1", kind=kind, text=Text(text=kind), resource="web")
        for number, kind in enumerate(("failure", "start") * 9)
    )
    monkeypatch.setattr(samples, "TIME_LINE", replace(samples.TIME_LINE, marks=marks))
    events = page(StandIn(), f"/incidents/{samples.LOSS.id}").xpath("//ol/li/a/text()")
    assert events == [
        f"db1 \u00b7 {text}" for text in ("failure", "start", "failure (9 times in all)", "start (9 times in all)")
    ]


def test_repeated_fencing_attempts_are_folded(monkeypatch: pytest.MonkeyPatch) -> None:
    attempt = Mark(at=samples.NOW, node="db1", kind="fencing", text=Text(text="failed"))
    monkeypatch.setattr(samples, "TIME_LINE", replace(samples.TIME_LINE, marks=(attempt,) * 9))
    assert len(page(StandIn(), f"/incidents/{samples.LOSS.id}").xpath("//ol/li")) == 2
