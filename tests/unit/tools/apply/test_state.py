"""Tests that a document neither undoes the state of agents nor stores a mask as a secret."""

from __future__ import annotations

import pytest

from .desk import WEB, Desk, document

DATABASE = WEB + (
    "primitive db ocf:pacemaker:Stateful op monitor interval=10s\nclone db-clone db meta promotable=true\n"
)
BAN = "drbd-fence-by-handler-r0-db-clone"
BAN_LINE = f"location {BAN} db-clone rule $role=Promoted -inf: #uname ne node1\n"


@pytest.fixture
def database(desk: Desk) -> Desk:
    desk.applied(document(DATABASE))
    return desk


def set_node_attribute(desk: Desk, name: str, value: str) -> None:
    desk.command("crm_attribute", "-l", "forever", "-N", "node1", "-n", name, "-v", value)


def set_property(desk: Desk, set_id: str, name: str, value: str) -> None:
    desk.command("crm_attribute", "--type", "crm_config", "-s", set_id, "-n", name, "-v", value)


@pytest.mark.parametrize(
    "name",
    ["db-data-status", "master-db", "rmq-node-attr-last-known-mq", "db2hadr_inst_main_fal", "lpa_prd_lpt"],
)
def test_a_node_attribute_of_an_agent_is_not_exported_or_set_back(database: Desk, name: str) -> None:
    set_node_attribute(database, name, "1")
    set_node_attribute(database, "master-site", "berlin")
    exported = database.run(None, "--export").stdout
    assert name not in exported and "master-site=berlin" in exported
    set_node_attribute(database, name, "2")
    database.unchanged(exported)
    old_export = document(f"{DATABASE}node node1 attributes {name}=1\n")
    assert "state of resource agents" in database.refused(old_export, "--max-outage", "0", code=107)
    assert f"Danger:\n  node1: {name} would change from 2 to 1" in database.run(old_export, "--check").stdout
    assert len(database.applied(old_export, "--force")["dangers"]) == 1


@pytest.mark.parametrize(
    ("set_id", "name"),
    [
        ("mysql_replication", "db_REPL_INFO"),
        ("redis_replication", "db_REPL_INFO"),
        ("SAPHanaSR", "hana_prd_site_srHook_A"),
        ("cib-bootstrap-options", "azure-events_globalPullState"),
    ],
)
def test_a_property_of_an_agent_is_not_exported_pruned_or_set_back(database: Desk, set_id: str, name: str) -> None:
    set_property(database, set_id, name, "node2")
    assert name not in database.run(None, "--export").stdout
    database.unchanged(document(DATABASE, more="prune = true"))
    database.refused(document(f"{DATABASE}property {set_id}: {name}=node1\n"), code=107)


def test_the_ban_of_drbd_is_neither_added_nor_removed(database: Desk) -> None:
    database.refused(document(DATABASE + BAN_LINE), code=107)
    database.applied(document(DATABASE + BAN_LINE), "--force")
    assert BAN not in database.run(None, "--export").stdout
    database.unchanged(document(DATABASE, more="prune = true"))
    database.refused(document(DATABASE + BAN_LINE.replace("node1", "node2")), code=107)
    database.refused(document(DATABASE, more=f'absent = ["{BAN}"]'), code=107)


def test_utilization_belongs_to_the_agent_only_while_it_sets_it(desk: Desk) -> None:
    guest = WEB + "primitive guest ocf:heartbeat:VirtualDomain params config=/a.xml"
    desk.applied(document(f"{guest}\n"), "--force")
    desk.command("crm_resource", "-r", "guest", "-z", "-p", "cpu", "-v", "4")
    assert "cpu=4" not in desk.run(None, "--export").stdout
    desk.unchanged(document(f"{guest}\n"))
    assert desk.told(document(f"{guest} utilization cpu=2\n"), "--check", "--force")["dangers"]
    by_hand = document(f"{guest} autoset_utilization_cpu=false utilization cpu=2\n")
    assert desk.applied(by_hand, "--force")["dangers"] == []
    assert "cpu=2" in desk.run(None, "--export").stdout


def test_the_disks_of_a_raid_set_are_exported_but_not_set_back(desk: Desk) -> None:
    desk.applied(document(WEB + 'primitive raid ocf:heartbeat:makeRAID params disks="/dev/a /dev/b"\n'), "--force")
    exported = desk.run(None, "--export").stdout
    desk.command("crm_resource", "-r", "raid", "-p", "disks", "-v", "/dev/a /dev/spare")
    (danger,) = desk.told(exported, "--check", "--force")["dangers"]
    assert "disks would change from /dev/a /dev/spare to /dev/a /dev/b" in danger


@pytest.mark.parametrize(
    "line",
    [
        'primitive job Dummy params passwd="******"',
        'primitive job Dummy params fake="user=anna,password=******"',
        'alert job /bin/true attributes token="******"',
        'alert job /bin/true to anna attributes token="******"',
    ],
)
def test_a_mask_is_never_stored(desk: Desk, line: str) -> None:
    for options in ((), ("--force",), ("--check",)):
        error = desk.refused(document(f"{WEB}{line}\n"), *options)
        assert error.startswith("web.toml, line 12: job: ") and error.endswith("give the real value")


def test_a_mask_that_is_stored_already_does_not_block_other_changes(database: Desk) -> None:
    database.command("crm_resource", "-r", "db", "-p", "passwd", "-v", "******")
    database.applied(document("location far web 10: node2\n"))


@pytest.mark.parametrize("options", [(), ("-F",)])
@pytest.mark.parametrize("command", ["param", "meta"])
def test_the_shell_does_not_store_a_typed_mask(database: Desk, options: tuple[str, ...], command: str) -> None:
    assert database.shell.run("resource", command, "db", "set", "passwd", "real").code == 0
    done = database.shell.run(*options, "resource", command, "db", "set", "passwd", "******")
    assert done.code != 0 and "give the real value" in done.err and 'value="real"' in database.shell.path.read_text()


def test_an_export_undoes_a_change_beside_a_password(desk: Desk) -> None:
    good = "--ssl-key=/data/good.pem --password=tiger"
    desk.applied(document(f'{WEB}primitive job Dummy params fake="{good}"\n'))
    exported = desk.run(None, "--export").stdout
    assert desk.told(exported, "--check")["warnings"] == ["job: fake keeps what is stored in place of ******"]
    desk.command("crm_resource", "-r", "job", "-p", "fake", "-v", good.replace("good", "typo"))
    assert desk.run(exported, "--check").return_value == 2
    desk.applied(exported)
    assert "tiger" not in exported and good in desk.shell.path.read_text()
