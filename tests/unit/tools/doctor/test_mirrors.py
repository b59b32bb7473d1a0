"""Tests of the check for a split mirror, on output that mdadm 4.2 has printed for a real RAID 1."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from quorate.base.checks.programs import ProgramResult
from quorate.diagnosis.doctor import MachineFacts, Severity
from quorate.model.cib import Cib
from quorate.model.words import LANGUAGES, can_localize, in_words
from quorate.tools.doctor import gathering, mirrors
from tests import REPO_ROOT
from tests.unit.diagnosis.doctor.clusters import POWER, WEB, diagnosed, facts, pair_cib

RECORDED = REPO_ROOT / "tests/golden/mirror"
WHOLE, DROPPED, SPLIT = ((RECORDED / f"{state}.examine").read_text() for state in ("whole", "dropped", "split"))
# The first disk ran alone, and the second one went on afterwards beside a spare.
COMPLETED = DROPPED.replace("Events : 4", "Events : 40")


def with_array(agent: str, **parameters: str) -> Cib:
    pairs = "".join(f'<nvpair id="i-{name}" name="{name}" value="{value}"/>' for name, value in parameters.items())
    return pair_cib(
        POWER,
        f'<primitive id="array" class="ocf" provider="heartbeat" type="{agent}">'
        f'<instance_attributes id="i">{pairs}</instance_attributes></primitive>',
    )


RAID1 = with_array("Raid1", raidconf="/etc/cluster-md.conf")


def answer(monkeypatch: pytest.MonkeyPatch, output: str, code: int | None = 0, errors: str = "") -> list[str]:
    """Make mdadm give this result for the disks, and return the list to which its calls are appended."""
    calls: list[str] = []

    def run(argv: Sequence[str], **_: object) -> ProgramResult:
        calls.append(" ".join(argv))
        if "--scan" in argv:
            return ProgramResult(code=0, data=(RECORDED / "split.scan").read_bytes())
        return ProgramResult(code=code, data=output.encode(), errors=errors)

    monkeypatch.setattr(mirrors, "run", run)
    monkeypatch.setattr(mirrors, "is_installed", lambda: True)
    return calls


def codes(cib: Cib) -> list[str]:
    return [problem.code for problem in mirrors.mirror_problems(cib)]


@pytest.mark.parametrize(
    ("output", "is_split"),
    [
        (WHOLE, False),
        (DROPPED, False),
        (DROPPED.replace("Events : 4", "Events : 6"), False),
        (SPLIT, True),
        (SPLIT.replace("Events : 6", "Events : 600", 1), True),
        (SPLIT.replace("Array UUID : f", "Array UUID : 0", 1), False),
        (SPLIT.replace("Active device 1", "spare"), False),
        (COMPLETED, True),
        (COMPLETED.replace("Events : 40", "Events : 40\nRecovery Offset : 0 sectors"), False),
    ],
    ids=["whole", "dropped", "just-dropped", "split", "long-split", "two-arrays", "spare", "completed", "rebuilding"],
)
def test_only_halves_that_each_ran_alone_are_a_split(
    monkeypatch: pytest.MonkeyPatch, output: str, is_split: bool
) -> None:
    answer(monkeypatch, output)
    assert codes(RAID1) == ["mirror-split"] * is_split


def test_the_finding_names_the_disks_and_the_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    answer(monkeypatch, SPLIT)
    (problem,) = mirrors.mirror_problems(RAID1)
    sent = gathering._for_any_release(problem)
    assert isinstance(sent.localized_message, str)  # Release 0.4.0 lacks the message.
    assert all(can_localize(problem.localized_message, language) for language in LANGUAGES)
    for form in (problem, sent):
        diagnosis = diagnosed(facts(machine=MachineFacts(problems=(form,))))
        (finding,) = (finding for finding in diagnosis.findings if finding.code == "mirror-split")
        assert finding.severity == Severity.UNSAFE and "/dev/shelf/d0 and /dev/shelf/d1" in in_words(finding.problem)
        assert in_words(finding.remedy).startswith("Decide") and "--zero-superblock" in finding.remedy_lines[0]


def test_the_disks_are_those_of_the_agents(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    calls = answer(monkeypatch, WHOLE)
    (tmp_path / "a").touch()
    for cib in (
        pair_cib(WEB),
        with_array("makeRAID", set="md11", disks=f"{tmp_path}/a {tmp_path}/absent"),
        with_array("mdraid", mdadm_conf="/etc/cluster-md.conf"),
    ):
        assert not codes(cib)
    assert calls == [
        f"mdadm --examine {tmp_path}/a",
        "mdadm --examine --scan --verbose --config=/etc/cluster-md.conf",
        "mdadm --examine /dev/sdb /dev/sda",
    ]


@pytest.mark.parametrize(
    ("code", "errors", "expected"),
    [
        (1, "mdadm: No md superblock detected on /dev/shelf/d5.\n", []),
        (1, "mdadm: cannot open /dev/sda: Permission denied\n", ["mirror-unknown"]),
        (1, "", ["mirror-unknown"]),
        (None, "", ["mirror-unknown"]),
    ],
)
def test_a_disk_that_cannot_be_examined_is_unknown_unless_it_is_blank(
    monkeypatch: pytest.MonkeyPatch, code: int | None, errors: str, expected: list[str]
) -> None:
    answer(monkeypatch, SPLIT, code, errors)
    assert codes(RAID1) == [*expected, "mirror-split"]
