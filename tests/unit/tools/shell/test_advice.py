"""The shell accepts old syntax and shows the current form, and warns of dangerous settings."""

from __future__ import annotations

import pytest

from .shells import CIB, Shell


@pytest.mark.parametrize(
    ("line", "note"),
    [
        ("ms m a", "now write: clone m a meta promotable=true"),
        ("master m a meta master-max=1", "promotable=true"),
        ("primitive x ocf::heartbeat:Dummy", "ocf:heartbeat:Dummy today"),
        ("primitive x ocf:pacemaker:Stateful op monitor interval=10s role=Slave", "Promoted and Unpromoted"),
        ("primitive x Dummy op monitor interval=10s requires=fencing", "meta requires="),
        ("property no-quorum-policy=ignore", "data can be lost"),
        ("property stonith-enabled=false", "data can be lost"),
        ("colocation c inf: a", "names one resource only"),
        ("get_property stonith-enabled", ""),
        ("collocation c inf: a b", "old name for colocation"),
    ],
)
def test_a_doubtful_line_is_accepted_with_a_note(shell: Shell, line: str, note: str) -> None:
    done = shell.run("configure", *line.split())
    assert done.code == 0, done.err
    assert note in done.err
    assert not note or done.err.startswith("NOTE: ")


def test_a_cloned_address_is_warned_of(shell: Shell) -> None:
    done = shell.configure("primitive v IPaddr2 ip=1.2.3.4", "clone c v")
    assert done.code == 0 and "SharedAddress" in done.err


def test_bundles_that_share_the_port_of_their_daemons_are_warned_of(shell: Shell) -> None:
    box = "bundle in-{0} podman image=i network control-port=3124 primitive {0}"
    done = shell.configure("primitive x Dummy", "primitive y Dummy", box.format("x"), box.format("y"))
    assert done.code == 0 and "in-y: in-x has control-port=3124 too" in done.out


def test_a_resource_that_needs_the_dlm_gives_a_warning(shell: Shell) -> None:
    assert (
        "f: fstype=gfs2 usually needs the DLM"
        in shell.configure("primitive f Filesystem device=/dev/x directory=/srv fstype=gfs2").out
    )


def test_a_risk_is_reported_once_and_not_with_each_later_option(shell: Shell) -> None:
    assert "data can be lost" in shell.run("configure", "property", "no-quorum-policy=ignore").err
    assert shell.run("configure", "property", "cluster-delay=30s").err == ""


def test_a_global_note_is_shown_only_by_the_commit_that_causes_it(shell: Shell) -> None:
    old = "restart-type=restart is deprecated"
    assert old in shell.run("configure", "primitive", "x", "Dummy", "meta", "restart-type=restart").err
    assert old not in shell.run("configure", "primitive", "y", "Dummy").err
    assert old in shell.run("configure", "verify").err


def test_an_address_that_would_not_start_is_refused_at_the_commit(shell: Shell) -> None:
    done = shell.configure("primitive v IPaddr2 ip=2001:db8::4", "clone c v meta globally-unique=true clone-max=2")
    assert done.code == 1 and "c: v cannot be shared" in done.err


def test_an_unmonitored_service_is_reported_once(shell: Shell) -> None:
    note = "x has no monitor: if the service fails while its node stays up, the cluster does not notice (`crm configure monitor x 20s:30s`)"
    assert note in shell.run("configure", "primitive", "x", "Dummy").err
    assert "no monitor" not in shell.run("configure", "primitive", "y", "Dummy", "op", "monitor", "interval=10s").err
    assert "no monitor" not in shell.run("resource", "param", "x", "set", "fake", "b").err
    # A clone's other instances keep serving.
    assert "no monitor" not in shell.configure("primitive z Dummy", "clone c z").err


def test_a_database_whose_data_does_not_move_with_it_is_reported(shell: Shell) -> None:
    warning, monitored = "db is a database, and its data does not move with it", "op monitor interval=10s"
    assert warning in shell.run("configure", "primitive", "db", "pgsql", *monitored.split()).err
    done = shell.configure(f"primitive db pgsql {monitored}", "group dbs db")
    assert (done.out + done.err).count(warning) == 1
    disk = f"primitive disk Filesystem device=/dev/vg/data directory=/srv fstype=ext4 {monitored}"
    done = shell.configure(disk, f"primitive db pgsql {monitored}", "group dbs disk db")
    assert warning not in done.out + done.err


def test_a_requirement_of_an_operation_becomes_the_resources(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy op start requires=nothing timeout=30s meta priority=1", "show x")
    assert "meta priority=1 requires=nothing" in done.out and "op start timeout=30s interval=0" in done.out


def test_curly_quotes_are_read_as_quotes_with_a_warning(shell: Shell) -> None:
    done = shell.configure("primitive x Dummy params fake=“a b”")
    assert "typographic quotation marks" in done.err
    assert done.find("resources/primitive[@id='x']/instance_attributes/nvpair").get("value") == "a b"


def test_a_move_says_that_it_leaves_a_constraint(shell: Shell) -> None:
    done = shell.run("resource", "move", "a", "node2")
    assert "leaves a constraint (cli-prefer-" in done.out
    assert done.find("constraints/rsc_location[@id='cli-prefer-a']").get("node") == "node2"
    assert shell.run("resource", "--un-move", "a").code == 0
    assert shell.run("configure", "show", "cli-prefer-a").code == 1


def test_a_lifetime_makes_a_move_expire(shell: Shell) -> None:
    done = shell.run("resource", "move", "a", "node2", "--lifetime=PT1H")
    assert done.find("constraints/rsc_location[@id='cli-prefer-a']/rule/date_expression") is not None


def test_an_abbreviation_is_expanded_with_a_note(shell: Shell) -> None:
    done = shell.run("configure", "sho", "g")
    assert (done.code, done.out) == (0, "group g m1 m2\n")
    assert "sho is read as show" in done.err


def test_a_typo_changes_nothing(shell: Shell) -> None:
    done = shell.run("configure", "primitve", "x", "Dummy")
    assert done.code == 1 and "did you mean primitive?" in done.err and done.text == CIB
