"""Check the table in docs/dev/access.md on a live node: a Unix user of each role sends each request."""

from __future__ import annotations

from typing import get_args

import pytest

from quorate.model.messages import protocol
from quorate.model.messages.permissions import REQUEST_RIGHTS, RequestRights, Share, format_grants
from quorate.model.settings.agreed import AgreedSettings

from .access_helpers import agreed, as_user, is_refused, samples  # noqa: F401 - fixtures
from .people import MEMBERS, SECRET, PeopleCluster

pytestmark = pytest.mark.namespaces

# One entry per column; maria asks while ACLs are off.
ROLES = (
    ("root", "hacluster"),
    ("maria",),
    ("rita",),
    ("olga",),
    ("paul",),
)
SOCKETS = {"/run/quorate/manager.sock", "/run/quorate/engine.sock", "/run/quorate/ping.sock"}


@pytest.fixture(scope="module")
def cluster() -> PeopleCluster:
    people = PeopleCluster(("n1",))
    for name, value in ("colour", "red"), ("passwd", SECRET):
        people.lab.run("n1", ["attrd_updater", "--name", name, "--update", value])
    return people


def is_as_said(
    row: RequestRights, words: str, within: protocol.Answer | None, beyond: protocol.Answer | None, *, has_beyond: bool
) -> bool:
    if words == Share.NOTHING.value:
        return is_refused(within) and (not has_beyond or is_refused(beyond))
    if is_refused(within) or within is None:
        return False
    if words == Share.WRITABLE.value:
        return getattr(within, "rc", 0) == 0 and is_refused(beyond)
    if row.share is Share.READABLE:  # only a user with full rights sees the secret
        assert beyond is not None
        return (SECRET.encode() in protocol.encode(beyond)) == (words == Share.ALL.value)
    return not has_beyond or not is_refused(beyond)


def test_every_request_has_a_sample(agreed: AgreedSettings) -> None:  # noqa: F811
    request_types = [type(sample.within) for sample in samples("k", agreed)]
    assert len(request_types) == len(set(request_types)) and set(request_types) == set(get_args(protocol.Request)) == {
        row.request for row in REQUEST_RIGHTS
    }


def test_each_role_gets_what_the_table_says(cluster: PeopleCluster, agreed: AgreedSettings) -> None:  # noqa: F811
    mismatches = []
    for column, users in sorted(enumerate(ROLES), key=lambda each: each[1] != ("maria",)):
        cluster.restrict(on=users != ("maria",))
        for user in users:
            samples_by_type = {type(sample.within): sample for sample in samples(user, agreed)}
            requests = [
                request
                for sample in samples_by_type.values()
                for request in (sample.within, sample.beyond)
                if request is not None
            ]
            answers = iter(cluster.ask(user, requests))
            for kind, sample in samples_by_type.items():
                within, beyond = next(answers), next(answers) if sample.beyond is not None else None
                row = next(row for row in REQUEST_RIGHTS if row.request is kind)
                if not is_as_said(
                    row, format_grants(row)[column], within, beyond, has_beyond=sample.beyond is not None
                ):
                    mismatches.append((user, kind.__name__, format_grants(row)[column], within, beyond))
    assert mismatches == []


def test_a_request_for_metadata_runs_agents_only(cluster: PeopleCluster) -> None:
    """/usr/sbin holds root's programs as well as fence agents. A user restricted by ACLs cannot run any agent."""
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
    requests = [protocol.Metadata(serial=1, agent=agent) for agent in agents]
    for user in MEMBERS:
        assert all(map(is_refused, cluster.ask(user, requests)))
    assert cluster.lab.run("n1", ["cat", "/tmp/ran"], check=False).stdout == ""
    cluster.ask("root", requests)
    assert cluster.lab.run("n1", ["cat", "/tmp/ran"]).stdout == "/usr/sbin/fence_probe\n"


def test_other_users_cannot_read_files_or_connect_to_sockets(cluster: PeopleCluster) -> None:
    """Everybody may read quorate.toml, which says where the sockets are, and the commands, which agents run as any user."""
    places = ("/var/lib/quorate", "/run/quorate", "/etc/quorate")
    for user, sockets in ("paul", set()), ("rita", SOCKETS):
        is_readable = ("-readable", "!", "-path", "/run/quorate/commands/*")
        find_command = ("find", *places, "!", "-type", "d", "(", *is_readable, "-o", "-writable", ")")
        paths = cluster.lab.run("n1", as_user(user, *find_command), check=False).stdout.split()
        assert set(paths) == {"/etc/quorate/quorate.toml"} | sockets
    for command in ["crm_mon", "-1"], ["cibadmin", "--query"], ["quorate", "stop"]:
        result = cluster.lab.run("n1", as_user("paul", *command), check=False)
        assert result.returncode and not result.stdout, (command, result)
