"""Tests of the check for a split mirror, on superblocks that Linux 6.1 and mdadm 4.2 have written.

Each line of `superblocks.txt` has a state and its disks' superblocks, cut after eight roles, or `-` for a blank disk.
The torn states combine superblocks from before and after an update.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from quorate.base.checks.programs import ProgramResult
from quorate.diagnosis.doctor import MachineFacts, Severity
from quorate.model.cib import Cib
from quorate.model.words import LANGUAGES, can_localize, in_words
from quorate.tools.doctor import mirrors
from tests import REPO_ROOT
from tests.unit.diagnosis.doctor.clusters import POWER, WEB, diagnosed, facts, pair_cib

RECORDED = REPO_ROOT / "tests/golden/mirror"
SUPERBLOCKS = {
    state: blocks for state, *blocks in map(str.split, (RECORDED / "superblocks.txt").read_text().splitlines())
}


def with_array(agent: str, **parameters: str) -> Cib:
    pairs = "".join(f'<nvpair id="i-{name}" name="{name}" value="{value}"/>' for name, value in parameters.items())
    return pair_cib(
        POWER,
        f'<primitive id="array" class="ocf" provider="heartbeat" type="{agent}">'
        f'<instance_attributes id="i">{pairs}</instance_attributes></primitive>',
    )


RAID1 = with_array("Raid1", raidconf="/etc/cluster-md.conf")


@pytest.fixture(autouse=True)
def _installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(mirrors, "is_installed", lambda: True)


def with_disks(directory: Path, state: str) -> Cib:
    """Write the disks a, b, ... of a recorded state, and return a cluster with a set on them."""
    paths = [directory / letter for letter in "abcd"]
    for path, block in zip(paths, SUPERBLOCKS[state], strict=True):
        path.write_bytes(bytes(4096) + bytes.fromhex(block.strip("-")).ljust(4096, b"\xff"))
    return with_array("makeRAID", set="md11", disks=" ".join(map(str, paths)))


def codes(cib: Cib) -> list[str]:
    return [problem.code for problem in mirrors.mirror_problems(cib)]


@pytest.mark.parametrize(
    "state",
    [
        *("whole", "dropped", "retired", "spares", "rebuilding", "hot-spare", "both-replaced", "number-reused-retired"),
        *("mirrored-and-removed", "just-dropped", "torn-write", "torn-and-dropped", "twice-torn"),
        *("raid5", "raid6", "raid10"),
    ],
)
def test_an_array_that_is_not_split_has_no_finding(tmp_path: Path, state: str) -> None:
    assert not codes(with_disks(tmp_path, state))


@pytest.mark.parametrize(
    ("state", "halves"),
    [
        *((f"lone-{age}", {"a + c", "b"}) for age in ("older", "equal", "ahead", "newer")),
        ("half-done", {"b", "c"}),
        ("half-done-equal", {"b", "c"}),
        ("both-rebuilt", {"a + c", "b + d"}),
        ("number-reused-split", {"a + b", "c"}),
        ("raid10-split", {"a + c", "b + d"}),
        ("raid6-split", {"a + b", "c + d"}),
    ],
)
def test_the_finding_names_every_disk_of_each_half(tmp_path: Path, state: str, halves: set[str]) -> None:
    (problem,) = mirrors.mirror_problems(with_disks(tmp_path, state))
    text = in_words(problem.localized_message).replace(f"{tmp_path}/", "")
    match = re.search(r"one half is (.*), and the other is (.*?)\.", text)
    assert problem.place == "md11" and match and set(match.groups()) == halves


def test_the_finding_has_a_remedy_on_every_node(tmp_path: Path) -> None:
    (problem,) = mirrors.mirror_problems(with_disks(tmp_path, "lone-older"))
    sent = problem.with_english_texts()
    assert all(can_localize(problem.localized_message, language) for language in LANGUAGES)
    for form in (problem, sent):
        diagnosis = diagnosed(facts(machine=MachineFacts(problems=(form,))))
        (finding,) = (finding for finding in diagnosis.findings if finding.code == "mirror-split")
        assert finding.severity == Severity.UNSAFE and "all disks of that half" in in_words(finding.remedy)
        assert in_words(finding.remedy).startswith("Decide") and "--zero-superblock" in finding.remedy_lines[0]


def test_the_disks_are_those_of_the_agents(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    calls: list[str] = []

    def record(argv: Sequence[str], **_: object) -> ProgramResult:
        if argv[0] == "mdadm":
            calls.append(" ".join(argv))
            return ProgramResult(code=0, data=(RECORDED / "split.scan").read_bytes())
        calls.append(" ".join(argv[3:]))
        return ProgramResult(code=0, data=b"{}")

    monkeypatch.setattr(mirrors, "run", record)
    (tmp_path / "a").touch()
    for cib in (
        pair_cib(WEB),
        with_array("makeRAID", set="md11", disks=f"{tmp_path}/a {tmp_path}/absent"),
        with_array("mdraid", mdadm_conf="/etc/cluster-md.conf"),
    ):
        assert not codes(cib)
    assert calls == [
        f"{tmp_path}/a",
        "mdadm --examine --scan --verbose --config=/etc/cluster-md.conf",
        "/dev/sdb /dev/sda",
    ]


def test_a_disk_that_cannot_be_read_is_unknown_and_hides_no_split(tmp_path: Path) -> None:
    cib = with_disks(tmp_path, "lone-older")
    (tmp_path / "d").unlink()
    (tmp_path / "d").mkdir()
    assert codes(cib) == ["mirror-unknown", "mirror-split"]


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        (ProgramResult(code=1, errors="mdadm: No md superblock detected on /dev/shelf/d5.\n"), []),
        (ProgramResult(code=1, errors="mdadm: cannot open /dev/sda: Permission denied\n"), ["mirror-unknown"]),
        (ProgramResult(code=1), ["mirror-unknown"]),
        (ProgramResult(code=None), ["mirror-unknown"]),
        (ProgramResult(code=0, data=b"devices=/a"), ["mirror-unknown"]),
    ],
)
def test_an_examination_that_fails_is_unknown_unless_a_disk_is_blank(
    monkeypatch: pytest.MonkeyPatch, result: ProgramResult, expected: list[str]
) -> None:
    monkeypatch.setattr(mirrors, "run", lambda *_, **__: result)
    assert codes(RAID1) == expected
