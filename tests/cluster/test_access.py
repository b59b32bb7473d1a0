"""The table of docs/access.md on live nodes: each request is asked by each role, as a Unix user of the node."""

from __future__ import annotations

from collections.abc import Iterator
from typing import get_args

import pytest

from quorate.model.messages import protocol
from quorate.model.messages.permissions import REQUEST_RIGHTS, RequestRights, Share, format_grants
from quorate.model.settings.agreed import AgreedSettings

from .access_helpers import agreed, as_user, is_refused, samples  # noqa: F401 - fixtures
from .people import MEMBERS, SECRET, PeopleCluster

pytestmark = pytest.mark.namespaces

ROLES = (
    ("root", "hacluster"),
    ("maria",),
    ("rita",),
    ("olga",),
    ("paul",),
)  # by column; maria: while the lists are off
SOCKETS = {"/run/quorate/manager.sock", "/run/quorate/engine.sock"}


@pytest.fixture(scope="module")
def cluster() -> Iterator[PeopleCluster]:
    made = PeopleCluster(("n1",))
    with made.lab:
        for name, value in ("colour", "red"), ("passwd", SECRET):
            made.lab.run("n1", ["attrd_updater", "--name", name, "--update", value])
        yield made


def is_as_said(
    row: RequestRights, words: str, within: protocol.Answer | None, beyond: protocol.Answer | None, *, has_beyond: bool
) -> bool:
    if words == Share.NOTHING.value:
        return is_refused(within) and (not has_beyond or is_refused(beyond))
    if is_refused(within) or within is None:
        return False
    if words == Share.WRITABLE.value:
        return getattr(within, "rc", 0) == 0 and is_refused(beyond)
    if row.share is Share.READABLE:  # who may do everything sees the secret
        assert beyond is not None
        return (SECRET.encode() in protocol.encode(beyond)) == (words == Share.ALL.value)
    return not has_beyond or not is_refused(beyond)


def test_every_request_has_a_sample(agreed: AgreedSettings) -> None:  # noqa: F811
    asked = [type(sample.within) for sample in samples("k", agreed)]
    assert len(asked) == len(set(asked)) and set(asked) == set(get_args(protocol.Request)) == {
        row.request for row in REQUEST_RIGHTS
    }


def test_each_role_gets_what_the_table_says(cluster: PeopleCluster, agreed: AgreedSettings) -> None:  # noqa: F811
    wrong = []
    for column, users in sorted(enumerate(ROLES), key=lambda each: each[1] != ("maria",)):
        cluster.restrict(on=users != ("maria",))
        for user in users:
            given = {type(sample.within): sample for sample in samples(user, agreed)}
            asked = [
                request
                for sample in given.values()
                for request in (sample.within, sample.beyond)
                if request is not None
            ]
            answers = iter(cluster.ask(user, asked))
            for kind, sample in given.items():
                within, beyond = next(answers), next(answers) if sample.beyond is not None else None
                row = next(row for row in REQUEST_RIGHTS if row.request is kind)
                if not is_as_said(
                    row, format_grants(row)[column], within, beyond, has_beyond=sample.beyond is not None
                ):
                    wrong.append((user, kind.__name__, format_grants(row)[column], within, beyond))
    assert wrong == []


def test_a_request_for_metadata_runs_agents_only(cluster: PeopleCluster) -> None:
    """/usr/sbin has programs of root, and fence agents. Whom the lists restrict cannot have any agent run."""
    probe = "printf '#!/bin/sh\\necho $0 >>/tmp/ran\\n' >/usr/sbin/{0}; chmod 755 /usr/sbin/{0}"
    for name in "probe", "fence_probe":
        cluster.lab.run("n1", ["sh", "-c", probe.format(name)])
    cluster.restrict(on=True)
    agents = (
        "stonith:probe",
        "stonith:../sbin/probe",
        "ocf:../../../../sbin:probe",
        "lsb:../../usr/sbin/probe",
        "stonith:fence_probe",
    )
    asked = [protocol.Metadata(serial=1, agent=agent) for agent in agents]
    for user in MEMBERS:
        assert all(map(is_refused, cluster.ask(user, asked)))
    assert cluster.lab.run("n1", ["cat", "/tmp/ran"], check=False).stdout == ""
    cluster.ask("root", asked)
    assert cluster.lab.run("n1", ["cat", "/tmp/ran"]).stdout == "/usr/sbin/fence_probe\n"


def test_other_users_find_nothing_to_read_or_to_connect_to(cluster: PeopleCluster) -> None:
    """In the directories of the cluster. quorate.toml is for everybody: it says where the sockets are."""
    places = ("/var/lib/quorate", "/run/quorate", "/etc/quorate")
    for user, sockets in ("paul", set()), ("rita", SOCKETS):
        look = ("find", *places, "!", "-type", "d", "(", "-readable", "-o", "-writable", ")")
        found = cluster.lab.run("n1", as_user(user, *look), check=False).stdout.split()
        assert set(found) == {"/etc/quorate/quorate.toml"} | sockets
    for command in ["crm_mon", "-1"], ["cibadmin", "--query"], ["quorate", "stop"]:
        done = cluster.lab.run("n1", as_user("paul", *command), check=False)
        assert done.returncode and not done.stdout, (command, done)
