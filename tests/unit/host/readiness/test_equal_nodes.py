"""What differs between nodes that were set up in the same way raises no alarm."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.core.readiness import find_problems
from quorate.host.readiness import look, paths
from quorate.host.readiness.digests import FileDigester
from quorate.host.readiness.file_facts import path_facts
from quorate.model.readiness import Candidate, Look, PrimitiveReport, Readiness
from quorate.model.words import in_words

ROUTES = "mydestination = localhost\nmyorigin = /etc/mailname\nsmtpd_banner = $myhostname ESMTP\n"


def compare(path: Path, on_active: str, on_standby: str) -> str:
    answers = {}
    for node, peer, text in (("n1", "n2", on_active), ("n2", "n1", on_standby)):
        path.write_text(text)
        facts = path_facts(str(path), "", FileDigester(b"key", (node,), (peer,)), digest_per_line=True)
        report = PrimitiveReport(facts=tuple(facts), is_active=node == "n1")
        answers[node] = Readiness(node=node, services={"mail": report})
    return "\n".join(in_words(problem.localized_message) for problem in find_problems(answers, {}, 0))


@pytest.fixture(autouse=True)
def lasting_files(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr("quorate.core.readiness.runtime_paths._RUNTIME_DIRECTORIES", ())


def test_the_private_copy_of_an_agent_is_not_compared(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (look.packages, look.network, look.permissions, look.machine):
        monkeypatch.setattr(module, "output", lambda _: "")
    agent = tmp_path / ".quorate-builds/d68d60e3/share/quorate/address"
    agent.parent.mkdir(parents=True)
    agent.write_text("#!/bin/sh\n")
    candidate = Candidate(id="ip", standard="ocf", agent="address", program=str(agent), is_active=True)
    report = look.collect_readiness(Look(node="n1", candidates=(candidate,), salt=b"key", with_agents=False)).services[
        "ip"
    ]
    assert ("agent", "present") in [(fact.kind, fact.value) for fact in report.facts]
    assert [fact for fact in report.facts if "d68d60e3" in fact.name] == []


def test_no_process_brings_a_private_copy_in() -> None:
    finder = paths.ServicePathFinder()
    finder.follow_parameters({"process 7": "/var/lib/quorate-builds/1f/bin/python3 /srv/job"})
    assert list(finder.paths) == ["/srv/job"]


@pytest.mark.parametrize(
    ("name", "on_active", "on_standby"),
    [
        ("main.cf", "b = $a\n  more\na = 1\n", "a = 1\nb = $a\n  more\n"),
        ("main.cf", "myhostname = n1.example\na = 1\n", "a = 1\nmyhostname = n2.example\n"),
        ("main.cf", f"{ROUTES}myhostname = mail.example\n", f"{ROUTES}myhostname = n2.example\n"),
        ("vsftpd.conf", "a=1\nb=2\n", "b=2\na=1\n"),
        ("app.properties", "a=1\nb=2\n", "b=2\na=1\n"),
    ],
)
def test_equal_settings(tmp_path: Path, name: str, on_active: str, on_standby: str) -> None:
    assert compare(tmp_path / name, on_active, on_standby) == ""


@pytest.mark.parametrize(
    ("name", "on_active", "on_standby", "line"),
    [
        ("main.cf", "a = 1\nb = 2\nc = 3\n", "c = 3\nb = 5\na = 1\n", 2),
        ("main.cf", "a = 1\na = 2\n", "a = 2\na = 1\n", 1),
        ("main.cf", "myhostname = mail.example\n", "myhostname = n2.example\n", 1),
        ("main.cf", f"{ROUTES}a = $mydomain\nmyhostname = a.b\n", f"{ROUTES}a = $mydomain\nmyhostname = c.d\n", 5),
        ("vsftpd.conf", "[x]\na=1\n[y]\nb=2\n", "[x]\nb=2\n[y]\na=1\n", 2),
        ("vsftpd.conf", "include=x\na=1\n", "a=1\ninclude=x\n", 1),
        ("vsftpd.conf", "a=1\nb=$a\n", "b=$a\na=1\n", 1),
        ("app.conf", "tls=on\nlistener=443\n", "listener=443\ntls=on\n", 1),
        ("dnsmasq.conf", "conf-file=x\nport=1\n", "port=1\nconf-file=x\n", 1),
        ("postgresql.conf", "Include='x'\nport=1\n", "port=1\nInclude='x'\n", 1),
        ("postgresql.conf", "Port=1\nport=2\n", "port=2\nPort=1\n", 1),
        ("app.properties", "a=1,\\\nb=2\nc=3\n", "a=1,\\\nc=3\nb=2\n", 2),
    ],
)
def test_different_settings(tmp_path: Path, name: str, on_active: str, on_standby: str, line: int) -> None:
    assert compare(tmp_path / name, on_active, on_standby).endswith(f"first in line {line}")
