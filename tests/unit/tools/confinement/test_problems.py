"""Tests of the doctor's findings about unconfined processes and denials."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

import quorate
from quorate.diagnosis.doctor import MachineFacts, Severity, examine_cluster
from quorate.host.process.confinement import _common_needs
from quorate.model.access import confinement
from quorate.model.access.confinement import APPARMOR, SELINUX, Need, Unconfined
from quorate.model.words import LANGUAGES, in_words
from quorate.tools.confinement.problems import (
    ConfinedProcess,
    Denial,
    check_processes,
    parse_denials,
    running_processes,
)
from tests.unit.diagnosis.doctor.clusters import facts

AVC = (
    'type=AVC msg=audit(1700000000.250:91): avc:  denied  { read } for  pid=7 comm="quorate-engine" name="authkey" dev="ubda" ino=5 '
    "scontext=system_u:system_r:quorate_engine_t:s0 tcontext=unconfined_u:object_r:var_t:s0 tclass=file permissive=0"
)
OF_JOURNAL = (
    '1700000001.500000 n2 audit[8]: AVC apparmor="DENIED" operation="open" profile="quorate-console" name=2F7372762F6120620A pid=8 '
    'comm="python3" requested_mask="r" denied_mask="r" fsuid=999 ouid=0'
)


@pytest.fixture(autouse=True)
def switched_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(confinement, "OFF_FILE", str(tmp_path / "unconfined"))


def process(
    role: str, outside: Unconfined | None = None, *, is_confined: bool = False, began: float = 0
) -> ConfinedProcess:
    return ConfinedProcess(
        role=role,
        pid=1,
        started_at=began,
        label="",
        is_confined=is_confined,
        is_enforced=True,
        unconfined_reason=outside,
    )


def test_denials_are_read_from_the_audit_log_and_from_the_journal() -> None:
    assert list(parse_denials([AVC, OF_JOURNAL])) == [
        Denial("engine", 1700000000.25, "read file authkey (var_t)"),
        Denial("console", 1700000001.5, "open /srv/a b?"),
    ]


@pytest.mark.parametrize(
    "line",
    [
        AVC.replace("permissive=0", "permissive=1"),
        AVC.replace('comm="quorate-engine"', 'comm="quorate-probe"'),
        AVC.replace("quorate_engine_t", "httpd_t"),
        OF_JOURNAL.replace("DENIED", "ALLOWED"),
        AVC[:70],
        "quorate",
    ],
)
def test_unrelated_log_lines_are_not_denials(line: str) -> None:
    assert list(parse_denials([line])) == []


def test_a_denial_counts_for_a_day_or_until_the_process_is_replaced() -> None:
    now = time.time()

    def found(began: float, at: float) -> list[str]:
        return [
            problem.code
            for problem in check_processes(
                SELINUX, [process("engine", is_confined=True, began=began)], [Denial("engine", at, "read")]
            )
        ]

    assert (found(now - 60, now - 5), found(now - 60, now - 90), found(0, now - 25 * 3600)) == (["denied"], [], [])


def test_processes_with_one_reason_are_one_piece_of_advice() -> None:
    running = [
        process("engine"),
        process("console", Unconfined("not-loaded")),
        process("arbiter"),
        process("etcd", is_confined=True),
    ]
    problems = tuple(check_processes(APPARMOR, running, ()))
    (finding,) = [
        result
        for result in examine_cluster(facts(machine=MachineFacts(problems=problems))).findings
        if result.code == "unconfined"
    ]
    assert finding.severity == Severity.ADVICE
    assert finding.remedy_lines == ("quorate confinement on", "quorate reload", "systemctl restart quorate-arbiter")
    assert all("quorate-console" in in_words(finding.problem, language) for language in LANGUAGES)


def test_it_says_when_somebody_has_switched_it_off(tmp_path: Path) -> None:
    (tmp_path / "unconfined").touch()
    (problem,) = check_processes(SELINUX, [process("engine", Unconfined("off"))], ())
    assert "disabled" in in_words(problem.localized_message)


@pytest.mark.parametrize(
    ("module", "role", "need", "first"),
    [
        (
            APPARMOR,
            "engine",
            Need("state", "/data/q"),
            """echo '@{quorate_state} += "/data/q"' >> /etc/apparmor.d/local/quorate""",
        ),
        (
            APPARMOR,
            "witness",
            Need("store", "/w"),
            """echo '@{quorate_witness_store} += "/w"' >> /etc/apparmor.d/local/quorate""",
        ),
        (
            APPARMOR,
            "engine",
            Need("read", "/a b/*"),
            """echo '"/a b/\\*" r,' >> /etc/apparmor.d/local/quorate-engine""",
        ),
        (
            APPARMOR,
            "etcd",
            Need("code", "/s/quorate/__init__.py"),
            """echo '"/s/{,**}" mr,' >> /etc/apparmor.d/local/quorate-etcd""",
        ),
        (SELINUX, "engine", Need("run", "/run/quorate"), "restorecon -R /run/quorate"),
        (
            SELINUX,
            "engine",
            Need("state", "/var/lib/quorate-b"),
            "semanage fcontext -a -e /var/lib/quorate /var/lib/quorate-b",
        ),
        (SELINUX, "console", Need("log", "/data/q.log"), "semanage fcontext -a -t var_log_t '/data/q\\.log'"),
    ],
)
def test_a_path_that_would_be_denied_comes_with_a_remedy(module: str, role: str, need: Need, first: str) -> None:
    (problem,) = check_processes(module, [process(role, Unconfined("need", need))], ())
    assert problem.lines[0] == first and need.path in in_words(problem.localized_message)


def test_the_remedy_for_unreadable_code_covers_the_whole_package() -> None:
    """A rule for less would let the trial pass, and the confined process would fail at its next import."""
    package = Path(quorate.__file__).parent
    (need,) = (need for need in _common_needs() if Path(need.path).is_relative_to(package))
    (problem,) = check_processes(APPARMOR, [process("engine", Unconfined("need", need))], ())
    assert f'"{package.parent}/{{,**}}" mr,' in problem.lines[0]


def test_only_the_processes_of_this_machine_that_face_a_network_count(tmp_path: Path) -> None:
    def put(number: int, name: str, label: str, words: str = "", *, began: int = 5, inner: str = "") -> None:
        (tmp_path / f"proc/{number}/attr").mkdir(parents=True)
        stat = f"{number} ({name}) S{' 0' * 18} {began} 0"
        files = {
            "comm": name,
            "cmdline": words,
            "attr/current": label,
            "stat": stat,
            "status": f"NSpid:\t{number}{inner}",
        }
        for file, text in files.items():
            (tmp_path / f"proc/{number}/{file}").write_text(text)

    put(10, "quorate-console", "quorate-console (complain)\n")
    put(11, "quorate-console", "quorate-console (enforce)\n", began=90_000)
    put(12, "quorate-engine", "unconfined\n", "python\0-m\0quorate.host.engine.corosync\0")
    put(13, "quorate-etcd", "unconfined\n", inner="\t4")
    put(14, "quorate-arbiter", "unconfined\n", "quorate-arbiter\0check\0")
    put(15, "quorate-witness", "unconfined\n", "quorate-witness\0run\0")
    put(16, "quorated", "unconfined\n")
    states = [(entry.pid, entry.is_confined, entry.is_enforced) for entry in running_processes(APPARMOR, tmp_path)]
    assert states == [(10, True, False), (15, False, True)]
