"""Test on a live node that each role recommended in docs/operate/access.md allows what the page promises and nothing else."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable

import pytest

from quorate.model.messages import protocol
from quorate.model.messages.permissions import REQUEST_RIGHTS, Share
from tests.recipes import HARM, PROMISED, reader, recipes

from .access_helpers import agreed, as_user, is_refused, samples  # noqa: F401 - a fixture
from .people import PeopleCluster

pytestmark = pytest.mark.namespaces

START, START_WEB, STANDBY, CLEAN_WEB, CLEAN_ALL = recipes()
USER = "olga"
DOES = {  # role -> (commands that must work, changes that the role allows)
    START: (
        [["crm", "resource", "stop", "db"], ["crm", "resource", "start", "db"]],
        {"web is stopped", "db is stopped"},
    ),
    START_WEB: ([["crm", "resource", "stop", "web"], ["crm", "resource", "start", "web"]], {"web is stopped"}),
    STANDBY: (
        [["crm", "node", "standby", "n1"], ["crm", "node", "online", "n1"], ["crm_standby", "-N", "n1", "-D"]],
        {"n1 is in standby"},
    ),
    CLEAN_WEB: ([["crm", "resource", "cleanup", "web"], ["crm_resource", "--refresh", "-r", "web"]], set()),
    CLEAN_ALL: ([["crm_resource", "--cleanup"], ["crm_resource", "--refresh"]], set()),
}
NOT_FOR = {CLEAN_WEB: ["crm_resource", "--refresh", "-r", "db"], START_WEB: ["crm", "resource", "stop", "db"]}


@pytest.fixture(scope="module")
def cluster() -> PeopleCluster:
    cluster = PeopleCluster(("n1",))
    lab = cluster.lab
    lab.run("n1", ["crm", "-F", "configure", "role", "seeing", *reader()])
    cluster.restrict(on=True)
    return cluster


def check_role(cluster: PeopleCluster, what: str, agreed: object) -> None:  # noqa: F811
    lab, name = cluster.lab, re.sub(r"\W+", "-", what)
    before = {
        section: lab.run("n1", ["cibadmin", "--query", "--scope", section]).stdout for section in ("resources", "nodes")
    }
    commands, allowed = DOES[what]
    lab.run("n1", ["crm", "-F", "configure", "role", name, *recipes()[what]])
    target = f'<acl_target id="{USER}"><role id="seeing"/><role id="{name}"/></acl_target>'
    lab.run("n1", ["cibadmin", "--replace", "--scope", "acls", "--xml-text", target])
    for command in commands:
        lab.run("n1", as_user(USER, *command))
    if what in NOT_FOR:
        assert lab.run("n1", as_user(USER, *NOT_FOR[what]), check=False).returncode

    changes = [
        protocol.CibChange(
            serial=1, request=f"{name}-{key}", kind="modify", section=section, xml=xml.encode(), allow_create=True
        )
        for key, (section, xml) in (HARM | PROMISED).items()
    ]
    answers = dict(zip(HARM | PROMISED, cluster.ask(USER, changes), strict=True))
    assert {key for key, answer in answers.items() if getattr(answer, "rc", 1) == 0} == allowed

    for section, xml in before.items():
        lab.run("n1", ["cibadmin", "--replace", "--scope", section, "--xml-text", xml])

    closed = {row.request for row in REQUEST_RIGHTS if row.share is Share.NOTHING}
    requests = [sample.within for sample in samples(name, agreed) if type(sample.within) in closed]  # type: ignore[arg-type]
    assert [
        type(request).__name__
        for request, answer in zip(requests, cluster.ask(USER, requests), strict=True)
        if not is_refused(answer)
    ] == []


@pytest.fixture(scope="module")
def check(cluster: PeopleCluster, agreed: object) -> Callable[[str], None]:  # noqa: F811
    """Return a function that checks each role only once, for whichever test asks first."""
    return functools.cache(lambda what: check_role(cluster, what, agreed))


@pytest.mark.parametrize("what", DOES)
def test_a_role_does_what_the_page_says_and_nothing_else(check: Callable[[str], None], what: str) -> None:
    check(what)


def test_the_attempts_start_nothing_and_fence_nobody(cluster: PeopleCluster, check: Callable[[str], None]) -> None:
    for what in DOES:
        check(what)
    status = cluster.lab.run("n1", ["cibadmin", "--query", "--scope", "status"]).stdout
    assert "ghost" not in status and "terminate" not in status
    assert [event for event in cluster.lab.events() if event["event"] == "switch-order"] == []
