"""Compares two machines, one of which has many defects. Each defect is named, and natural differences are not."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from quorate.core.readiness import find_problems, follow_up_requests
from quorate.model.readiness import Readiness, decode_readiness
from quorate.model.state.drills import ReadinessProblem
from quorate.model.words import in_words

pytestmark = pytest.mark.namespaces

PROGRAM = Path(__file__).with_name("planted_standby.py")
DEFECTS = (
    ("no-path", "/etc/planted/ports.conf is missing"),
    ("content", "/etc/planted/sites/two.conf differs"),
    ("mode", "/etc/planted/sites/one.conf has the mode 0600"),
    ("no-path", "/var/log/planted is missing"),
    ("no-path", "/var/www/planted is missing"),
    ("owner", "/var/lib/planted-spool belongs to planted:root"),
    ("certificate-ended", "/etc/planted/site.pem expired"),
    ("no-host", "backend.planted"),
    ("no-mount-point", "/run/planted-disk"),
    ("no-user", "no user other"),
    ("user-number", "planted has UID 4002, and 4001 on n1"),
    ("no-shell", "/usr/sbin/nologin"),
    ("not-in-group", "certs"),
    ("agent-refuses", "the word is refused"),
    ("port-taken", "port 8443"),
    ("at-boot", "planted.service"),
    ("readiness.foreign-address", "three.conf makes the service listen on 192.0.2.1, which belongs to n1"),
    ("readiness.absent-address", "192.0.2.9"),
    ("readiness.empty-directory", "/var/lib/planted-pages has no files"),
)


def machine(name: str, also: dict[str, tuple[tuple[str, str], ...]] | None = None) -> Readiness:
    namespaces = ["unshare", "--mount", "--net", "--propagation", "private", "--"]
    command = [*namespaces, sys.executable, str(PROGRAM), name, json.dumps(also or {})]
    done = subprocess.run(command, capture_output=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr.decode()
    return decode_readiness(done.stdout)


def found(*machines: Readiness) -> tuple[ReadinessProblem, ...]:
    """Find the problems as the command does, with a follow-up request for whatever differs."""
    answers = {f"n{number}": readiness for number, readiness in enumerate(machines, start=1)}
    details = {name: machine(name, also) for name, also in follow_up_requests(answers).items()}
    return find_problems(answers, details, int(time.time()))


@pytest.fixture(scope="module")
def healthy() -> Readiness:
    return machine("n1")


def test_every_planted_defect_is_named(healthy: Readiness) -> None:
    problems = [
        (lack.localized_message.code.removeprefix("drill."), in_words(lack.localized_message))
        for lack in found(healthy, machine("n2"))
    ]
    for code, words in DEFECTS:
        assert any(code == found_code and words in text for found_code, text in problems), (code, words, problems)
    assert sum(code.startswith("readiness.") for code, _ in problems) == 3, problems
    if Path("/var/lib/dpkg/status").exists():
        assert any(code == "other-version" and "coreutils" in text for code, text in problems)


def test_a_machine_has_no_problems_compared_with_itself(healthy: Readiness) -> None:
    assert healthy.services["planted"].not_inspected == ()
    assert found(healthy) == () and found(healthy, healthy) == ()
