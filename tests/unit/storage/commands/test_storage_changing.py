"""Tests of changing disks, volumes and sets while clients keep working. The commands are recorded, not run."""

from __future__ import annotations

import click
import pytest

from quorate.model.cib import Cib
from quorate.tools.commands import resources
from quorate.tools.failure import CommandFailed, Exit
from tests.unit.storage.commands.controllers import A, B, call

from .storage_changing_helpers import NAMES, Site, prepared, site  # noqa: F401 - fixtures

OLD, NEW = NAMES[1], NAMES[3]


def test_a_disk_that_works_is_in_use_until_its_data_is_copied(site: Site) -> None:  # noqa: F811
    dry = call("replace", "md11", OLD, NEW, "--dry-run")
    assert f"mdadm /dev/md11 --replace {OLD} --with {NEW}" in dry.output and site.done == []
    done = call("replace", "md11", OLD, NEW, "--yes")
    assert (done.return_value, done.stderr) == (0, "") and "leave it in its place" in done.output
    assert site.done == [f"mdadm /dev/md11 --add {NEW}", f"mdadm /dev/md11 --replace {OLD} --with {NEW}"]


def test_a_spare_of_the_set_can_take_the_place_of_a_disk_that_works(site: Site) -> None:  # noqa: F811
    site.md("dev-sdd/state", "spare")
    assert call("replace", "md11", OLD, NEW, "--yes").return_value == 0
    assert site.done == [f"mdadm /dev/md11 --replace {OLD} --with {NEW}"]


def test_a_failed_disk_is_replaced(site: Site) -> None:  # noqa: F811
    site.md("dev-sdb/state", "faulty")
    site.md("degraded", "1")
    assert call("replace", "md11", OLD, NEW, "--yes").return_value == 0
    assert site.done == [f"mdadm /dev/md11 --remove {OLD}", f"mdadm /dev/md11 --add {NEW}"]


def test_undoing_a_replacement_reuses_the_old_disk(site: Site) -> None:  # noqa: F811
    """md still lists the old disk as faulty."""
    site.md("dev-sdd/state", "faulty,want_replacement")
    assert call("replace", "md11", OLD, NEW, "--yes").return_value == 0
    assert site.done == [
        f"mdadm /dev/md11 {arguments}"
        for arguments in (f"--remove {NEW}", f"--add {NEW}", f"--replace {OLD} --with {NEW}")
    ]


def test_a_failed_change_is_rolled_back(site: Site) -> None:  # noqa: F811
    site.broken = "mdadm /dev/md11 --replace"
    done = call("replace", "md11", OLD, NEW, "--yes")
    assert done.return_value == Exit.ERROR and "the earlier steps were rolled back" in done.stderr
    assert site.done[-1] == f"mdadm /dev/md11 --remove {NEW}"


def test_an_array_with_a_partial_parity_log_grows_without_it(site: Site) -> None:  # noqa: F811
    done = call("grow", "md11", *NAMES[3:], "--yes")
    assert done.return_value == 0 and "quorate storage extend md11" in done.output
    assert [line.removeprefix("mdadm ") for line in site.done if "--wait" not in line] == [
        f"/dev/md11 --add {NAMES[3]}",
        f"/dev/md11 --add {NAMES[4]}",
        "--grow /dev/md11 --consistency-policy=resync",
        "--grow /dev/md11 --raid-devices=5",
        "--grow /dev/md11 --consistency-policy=ppl",
        "pvresize /dev/md11",
    ]


def test_an_irreversible_step_leaves_the_rest_to_the_administrator(site: Site) -> None:  # noqa: F811
    site.broken = "mdadm --grow /dev/md11 --consistency-policy=ppl"
    done = call("grow", "md11", NEW, "--yes")
    assert "what is left to do: on the controller that serves md11: quorate storage grow md11" in done.stderr


def test_an_interrupted_grow_is_finished_by_the_same_command(site: Site) -> None:  # noqa: F811
    for about, value in {"consistency_policy": "resync", "sync_action": "reshape", "reshape_position": "2048"}.items():
        site.md(about, value)
    assert "still growing" in call("grow", "md11", NEW, "--yes").stderr and site.done == []
    assert call("grow", "md11", "--yes").return_value == 0
    assert "--wait" in site.done[0] and site.done[1:] == [
        "mdadm --grow /dev/md11 --consistency-policy=ppl",
        "pvresize /dev/md11",
    ]


def test_a_volume_is_extended_with_its_file_system(site: Site) -> None:  # noqa: F811
    assert "iscsiadm -m node --rescan" in call("extend", "md11", "lun", "+10G", "--yes").output
    assert site.done == ["pvresize /dev/md11", "lvextend --size +10G vmd11/lun"]
    mounts = site.machine.root / "proc/self/mounts"
    mounts.parent.mkdir(parents=True)
    mounts.write_text("/dev/vmd11/lun /srv/md11/lun ext4 rw 0 0\n")
    assert "/srv/md11/lun has the new size" in call("extend", "md11", "lun", "600G", "--yes").output
    assert site.done[-1] == "lvextend --resizefs --size 600G vmd11/lun"


def test_a_volume_comes_goes_and_comes_back(site: Site) -> None:  # noqa: F811
    done = call("add-volume", "md11", "mail:5G", "--yes")
    assert (done.return_value, done.stderr) == (0, "")
    assert site.done == ["lvcreate --yes --name mail --size 5G vmd11"] and site.sets() == {"md11": ["lun", "mail"]}
    values = {pair.get("id"): pair.get("value") for pair in site.manager.cib.root.iter("nvpair")}
    assert values["front-md11-mail-instance_attributes-portals"] == f"{A}:10.0.0.1;{B}:10.0.0.2"
    site.manager.settle()
    site.volume("mail")
    done = call("remove-volume", "md11", "mail", "--yes")
    assert (done.return_value, done.stderr) == (0, "") and "lvremove vmd11/mail" in done.output
    assert site.sets() == {"md11": ["lun"]}
    assert call("add-volume", "md11", "mail", "--yes").return_value == 0
    assert len(site.done) == 1 and site.sets() == {"md11": ["lun", "mail"]}


def test_a_set_is_deleted_when_it_has_stopped(site: Site) -> None:  # noqa: F811
    before = site.manager.cib.serialize()
    assert call("delete", "md11", "--dry-run").return_value == 0 and site.manager.cib.serialize() == before
    done = call("delete", "md11", "--yes")
    assert (done.return_value, done.stderr) == (0, "") and "The data is still on the disks" in done.output
    assert site.sets() == {} and b"md11" not in site.manager.cib.serialize().partition(b"<status")[0]


def test_loosely_related_resources_stay_when_a_set_is_deleted(site: Site) -> None:  # noqa: F811
    """Only a score of INFINITY binds a resource to the set. A second set that is kept away from it keeps running."""
    with_more = site.manager.cib.serialize().replace(
        b"</constraints>",
        b"".join(
            [
                b'<rsc_colocation id="apart" rsc="md12" with-rsc="md11" score="-100"/>',
                b'<rsc_colocation id="away" rsc="md13" with-rsc="md11" score="-INFINITY"/>',
                b'<rsc_colocation id="near" rsc="job" with-rsc="md11" score="50"/></constraints>',
            ]
        ),
    )
    dummies = b"".join(
        b'<primitive id="%s" class="ocf" provider="pacemaker" type="Dummy"/>' % name
        for name in (b"md12", b"md13", b"job")
    )
    site.manager.cib = Cib.parse(with_more.replace(b"</resources>", dummies + b"</resources>"))
    assert call("delete", "md11", "--yes").return_value == 0
    assert site.sets() == {}
    assert {element.get("id") for element in site.manager.cib.root.iter("primitive")} >= {"md12", "md13", "job"}


@pytest.mark.parametrize("trouble", [KeyboardInterrupt(), CommandFailed(Exit.DISCONNECT, "the manager is gone")])
def test_a_set_goes_on_when_its_deletion_is_interrupted(
    site: Site,  # noqa: F811
    monkeypatch: pytest.MonkeyPatch,
    trouble: BaseException,
) -> None:
    def wait_for(*given: object) -> bool:
        assert b"target-role" in site.manager.cib.serialize()
        raise trouble

    monkeypatch.setattr(resources, "wait_for_condition", wait_for)
    try:
        assert "the manager is gone" in call("delete", "md11", "--yes").stderr
    except (KeyboardInterrupt, click.Abort):
        pass
    assert site.sets() == {"md11": ["lun"]} and b"target-role" not in site.manager.cib.serialize()


def test_a_volume_that_cannot_be_extended_leaves_nothing_to_do(site: Site) -> None:  # noqa: F811
    site.broken = "lvextend"
    err = call("extend", "md11", "lun", "+10T", "--yes").stderr
    assert "lvextend --size +10T vmd11/lun` failed" in err and "nothing was changed" in err and "left to do" not in err


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (("replace", "md11", "/dev/disk/by-id/x", NEW), "is not a disk of md11"),
        (("replace", "md11", OLD, NAMES[0]), "is in md11 already"),
        (("replace", "md11", OLD, "/dev/disk/by-id/gone"), "both controllers must see every disk"),
        (("spare", "md11", "/dev/sdd"), "may be another disk on the other controller"),
        (("extend", "md11", "lun", "-5G"), "No such option"),
        (("extend", "md11", "lun", "5"), "'5' is not a size"),
        (("extend", "md11", "home", "5G"), "has no volume home"),
        (("extend", "md11", "", "5G"), "md11 has no volume"),
        (("extend", "md11", "../vmd11/lun", "5G"), "has no volume ../vmd11/lun"),
        (("add-volume", "md11", "lun"), "exports a volume lun already"),
        (("remove-volume", "md11", "lun"), "is the last volume"),
        (("delete", "md12"), "there is no storage set md12; there are: md11"),
    ],
)
def test_bad_input_changes_nothing(site: Site, words: tuple[str, ...], sentence: str) -> None:  # noqa: F811
    before = site.manager.cib.serialize()
    try:
        error_text = call(*words, "--yes").stderr
    except Exception as error:  # an exception of click
        error_text = str(error)
    assert sentence in error_text and site.done == [] and site.manager.cib.serialize() == before


def test_a_command_must_run_on_the_controller_that_has_the_set(site: Site) -> None:  # noqa: F811
    site.here = B
    done = call("spare", "md11", NEW, "--yes")
    assert f"md11 is on {A}, and this is {B}: run the command there" in done.stderr and site.done == []
