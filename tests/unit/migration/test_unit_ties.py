"""Tests of the order between quorate and the packaged units and templates that name pacemaker.service."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.host.agents.unit_overrides import OVERRIDE_TEMPLATE
from quorate.migration import unit_ties

BEFORE = "[Unit]\nBefore=shutdown.target pacemaker.service\n"
AFTER = "[Unit]\nAfter=pacemaker.service\n"


def make_machine(root: Path, files: dict[str, str]) -> None:
    """Write unit files. As on today's systems, /lib is a link to /usr/lib."""
    (root / "lib").symlink_to("usr/lib")
    for name, text in files.items():
        directory, _, name = name.partition("/")
        path = root / {"packaged": "usr/lib", "local": "etc"}[directory] / "systemd/system" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def carry_over(root: Path) -> dict[str, list[str]]:
    """Return the settings that are written for each unit."""
    paths = unit_ties.write_ties(unit_ties.find_ties(root), root)
    return {path.parent.stem: (root / path.relative_to("/")).read_text().splitlines()[2:] for path in paths}


def test_packaged_units_and_templates_keep_their_order_until_the_undo(tmp_path: Path) -> None:
    files = {"packaged/drbd.service": BEFORE, "packaged/drbd@.service": BEFORE, "local/site@.service": AFTER}
    make_machine(tmp_path, {**files, "packaged/report.service.d/cluster.conf": AFTER})
    assert len(unit_ties.find_ties(tmp_path).differences) == 4
    assert carry_over(tmp_path) == {
        "drbd.service": ["Before=quorate.service"],
        "drbd@.service": ["Before=quorate.service"],
        "report.service": ["After=quorate.service"],
        "site@.service": ["After=quorate.service"],
    }
    assert carry_over(tmp_path) == {}
    unit_ties.remove_ties(tmp_path)
    assert not list(tmp_path.glob("etc/**/*.conf"))


def test_files_without_effect_and_the_old_stack_are_left_out(tmp_path: Path) -> None:
    files = {"packaged/drbd.service": BEFORE, "local/drbd.service": "[Unit]\n", "packaged/old.service.rpmsave": BEFORE}
    make_machine(tmp_path, {**files, "packaged/sbd.service": BEFORE + "PartOf=corosync.service\n"})
    assert carry_over(tmp_path) == {} and not unit_ties.find_ties(tmp_path).differences


def test_a_packaged_unit_that_requires_pacemaker_is_named(tmp_path: Path) -> None:
    make_machine(tmp_path, {"packaged/report.service": "[Unit]\nRequires=pacemaker.service\n"})
    (note,) = unit_ties.find_ties(tmp_path).differences
    assert (note.place, note.consequence.code) == (
        "/usr/lib/systemd/system/report.service",
        "migration.tie-of-other-unit",
    )


@pytest.mark.parametrize(
    ("unit", "agent", "is_handed_over"),
    [("web.service", "web", True), ("web.service", "web.service", False), ("web.timer", "web.timer", False)],
)
def test_the_way_back_leaves_pacemaker_only_the_drop_ins_that_it_removes(tmp_path, unit, agent, is_handed_over):
    directory = tmp_path / f"run/systemd/system/{unit}.d"
    directory.mkdir(parents=True)
    (directory / "50-quorate.conf").write_text(OVERRIDE_TEMPLATE.format(agent=agent))
    unit_ties.hand_over_overrides(tmp_path)
    assert [file.name for file in directory.iterdir()] == ["50-pacemaker.conf"] * is_handed_over
    assert all("Before=pacemaker.service" in file.read_text() for file in directory.iterdir())
