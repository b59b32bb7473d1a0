"""Tests of the conversion of SBD, with files in place of its disks."""

from __future__ import annotations

import itertools
import struct
from types import SimpleNamespace

import pytest

from quorate.cli import import_disks
from quorate.core.arbitration import disk_timing
from quorate.diagnosis.doctor import DoctorFacts
from quorate.host.disk import setup as disk_setup
from quorate.migration import old_cluster, resets, steps, switch
from quorate.migration.core.sbd import arbiter_options, node_vote_factor, parse_sbd_settings
from quorate.model.cib import Cib
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.options import options_at
from quorate.model.fencing.configuration import read_devices
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.corosync import needs_two_node
from quorate.model.state.files import decode_generation
from quorate.tools.failure import CommandFailed, Exit
from tests.unit.diagnosis.doctor.departure_helpers import running, status

from .import_helpers import Place

MIB = 1 << 20
DEVICES = ("/dev/a", "/dev/b", "/dev/c")
DEVICE = """<primitive id="fence" class="stonith" type="{agent}"><instance_attributes id="a">
<nvpair id="a1" name="devices" value="/dev/sdb"/><nvpair id="a2" name="pcmk_delay_max" value="30"/>
<nvpair id="a3" name="pcmk_host_list" value="n1 n2"/></instance_attributes></primitive>"""


def sbd_disk(nodes=("n1", "n2"), watchdog_seconds=20):
    """Return the content of a disk as `sbd create` and the nodes' first starts leave it."""
    header = b"SBD_SBD_\x02\xff\0\0" + struct.pack(">5I", 512, watchdog_seconds, 2, 1, 40) + b"\x01" + b"u" * 16
    slots = b"".join((b"\x01" + name.encode()).ljust(1024, b"\0") for name in nodes)
    return (header.ljust(512, b"\0") + slots).ljust(MIB, b"\0") + b"beyond the first MiB"


class SbdNode(Place):
    def __init__(self, directory):
        super().__init__(directory)
        self.disks = []
        (directory / "etc/default").mkdir(parents=True)

    def set_up(self, disk_count=0, agent="fence_sbd", variables="", **options):
        self.disks = [self.directory / f"disk{index}" for index in range(disk_count)]
        for disk in self.disks:
            disk.write_bytes(sbd_disk())
        (self.directory / "etc/default/sbd").write_text(f'SBD_DEVICE="{";".join(map(str, self.disks))}"\n{variables}')
        cib = running(("web", "n1"), count=2, stonith_enabled="true", have_watchdog="true", **options)
        if disk_count:
            cib.section("resources").append(parse_fragment(DEVICE.format(agent=agent).encode()))
        (self.directory / "cib.xml").write_bytes(cib.serialize())

    def add(self, section, *fragments):
        cib = Cib.parse((self.directory / "cib.xml").read_bytes())
        cib.section(section).extend(parse_fragment(fragment.encode()) for fragment in fragments)
        (self.directory / "cib.xml").write_bytes(cib.serialize())

    def first_cib(self):
        return Cib.parse(decode_generation(1, (self.directory / "n1/state/cib/cib-1.xml").read_bytes()).xml)

    def handover(self):
        return import_disks.SbdDiskHandover(self.directory / "n1/quorate.toml", self.settings())


class RunningCluster:
    """A stand-in for the manager, whose nodes write to a disk while it is an arbiter."""

    def __init__(self, settings):
        self.shared_settings = AgreedSettings.from_settings(settings)

    def change(self, agreed, force):
        self.shared_settings = agreed

    def active_slots(self, disk):
        devices = [arbiter.option("device") for arbiter in self.shared_settings.arbiters]
        return [0, 1] if str(disk.file.path) in devices else []


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr(switch, "ROOT", tmp_path)
    monkeypatch.setattr(old_cluster, "is_process_running", lambda program: False)
    return SbdNode(tmp_path)


@pytest.fixture
def cluster(node, monkeypatch):
    node.set_up(disk_count=2)
    assert node.run().return_value == 0
    cluster = RunningCluster(node.settings())
    monkeypatch.setattr(import_disks, "SettingsClient", lambda config: cluster)
    monkeypatch.setattr(import_disks, "check_proposal", lambda *arguments, force: [])
    monkeypatch.setattr(disk_setup, "active_slots", cluster.active_slots)
    monkeypatch.setattr(disk_setup, "_FOREIGN_SAMPLE_SECONDS", 0)
    return cluster


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", ("/dev/watchdog", 5, ())),
        ("SBD_WATCHDOG_DEV=/dev/null\r\nSBD_WATCHDOG_TIMEOUT='15'\r\n", ("", 15, ())),
        ('#SBD_DEVICE=/dev/x\nSBD_DEVICE="/dev/a; /dev/b;"  # two\n', ("/dev/watchdog", 5, ("/dev/a", "/dev/b"))),
        ('SBD_DEVICE=/dev/x\nSBD_OPTS="-n n1 -d /dev/a -w /dev/watchdog1 -1 9"', ("/dev/watchdog1", 9, ("/dev/a",))),
        ('SBD_DEVICE = "/dev/a;\\\n/dev/b;\n /dev/c"\nSBD_WATCHDOG_TIMEOUT=1min', ("/dev/watchdog", 60, DEVICES)),
        ('SBD_OPTS="-W -d/dev/a -vd /dev/b -d /dev/c"', ("/dev/watchdog", 5, DEVICES)),
        ('SBD_OPTS="-W -W"', ("", 5, ())),
        ("SBD_WATCHDOG=no", ("", 5, ())),
    ],
)
def test_sbds_settings_are_read(text, expected):
    sbd = parse_sbd_settings(text)
    assert (sbd.watchdog_device, sbd.watchdog_seconds, sbd.devices) == expected


@pytest.mark.parametrize(("configured", "expected_ms"), [("10s", 10_000), ("-1", 14_000)])
def test_the_watchdog_is_carried_over_but_does_not_fence_before_manage(node, configured, expected_ms):
    node.set_up(variables="SBD_WATCHDOG_TIMEOUT=7\n", stonith_watchdog_timeout=configured)
    assert node.run().return_value == 0
    assert (node.settings().watchdog.device, node.settings().watchdog.timeout_ms) == ("/dev/watchdog", 7000)
    options = options_at(node.first_cib(), 0)
    assert (options.stonith_watchdog_timeout_ms, options.have_watchdog) == (expected_ms, False)


@pytest.mark.parametrize("disk_count", [1, 2, 3])
@pytest.mark.parametrize("node_count", range(2, 7))
def test_the_disks_only_break_ties(node_count, disk_count):
    factor = node_vote_factor(node_count, disk_count)
    assert disk_count < node_count * factor
    for nodes, disks in itertools.product(range(node_count + 1), range(disk_count + 1)):
        has_quorum = 2 * (nodes * factor + disks) > node_count * factor + disk_count
        assert has_quorum is (2 * nodes > node_count or (2 * nodes == node_count and 2 * disks > disk_count))


def test_a_disk_replaces_the_tie_breaker(node):
    node.set_up(disk_count=1)
    conf = node.directory / "corosync.conf"
    conf.write_bytes(conf.read_bytes().replace(b"two_node: 1", b"auto_tie_breaker: 1"))
    output = node.run("--dry-run").output
    assert "auto_tie_breaker: is left out" in output and f'device = "{node.disks[0]}"' in output


def test_sbd_without_a_watchdog_is_not_converted(node):
    node.set_up(disk_count=1, variables="SBD_WATCHDOG_DEV=/dev/null\n")
    assert "have-watchdog: SBD is not used here" in node.run().output
    assert not node.settings().watchdog.device
    assert "fence_sbd" in [device.agent for device in read_devices(node.first_cib())]


@pytest.mark.parametrize(
    ("agent", "disk_count", "parameters"), [("fence_sbd", 1, {"arbiter": "sbd"}), ("external/sbd", 3, {})]
)
def test_the_disks_get_one_fence_device_with_enough_time(node, agent, disk_count, parameters):
    node.set_up(disk_count=disk_count, agent=agent, stonith_timeout="12s")
    output = node.run().output
    assert "devices and pcmk_delay_max are left out" in output and "To be fixed" not in output
    settings = node.settings()
    assert settings.watchdog.timeout_ms == 20_000 and not settings.arbiters
    devices = [device for device in read_devices(node.first_cib()) if device.agent == "fence_quorate_disk"]
    assert {device.id: device.parameters for device in devices} == {"fence": parameters}
    for device in devices:
        assert set(device.hosts) == {"n1", "n2"}
        assert device.delay_bounds_ms("n1") == device.delay_bounds_ms("n2") == (0, 0)
        times = disk_timing.DiskTimeouts(
            token_ms=settings.token_ms, watchdog_ms=20_000, fence_timeout_ms=device.action_timeout_ms("reboot", 12_000)
        )
        assert not disk_timing.timing_problems(times)
    assert all(disk.read_bytes() == sbd_disk() for disk in node.disks)


@pytest.mark.parametrize(
    ("content", "code"), [(bytes(MIB), Exit.DATAERR), (b"", Exit.DATAERR), (sbd_disk(("n1", "n2", "db1")), Exit.UNSAFE)]
)
def test_a_disk_that_is_not_this_clusters_is_refused_before_anything_is_written(node, content, code):
    node.set_up(disk_count=1)
    node.disks[0].write_bytes(content)
    files_before = node.files()
    refusal = node.run()
    assert refusal.return_value == code and str(node.disks[0]) in refusal.output and node.files() == files_before


def test_the_disks_replace_two_node_and_come_back_unchanged(node, cluster):
    for _ in range(2):
        node.handover().take()
        assert [arbiter.name for arbiter in cluster.shared_settings.arbiters] == ["sbd1", "sbd2"]
        assert not cluster.shared_settings.quorum.two_node
    with pytest.raises(CommandFailed, match="still the quorum disk of n1 and n2"):
        node.handover().restore()
    assert len(node.handover().give_back()) == 2 and not node.handover().give_back()
    assert cluster.shared_settings.quorum.two_node and all(disk.read_bytes() == sbd_disk() for disk in node.disks)


@pytest.mark.parametrize("next_step", ["take", "give_back"])
def test_an_interrupted_handover_is_resumed_in_either_direction(node, cluster, monkeypatch, next_step):
    def interrupt(*arguments):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(disk_setup, "write_header", interrupt)
        node.handover().take()
    assert node.disks[0].read_bytes() != sbd_disk()
    getattr(node.handover(), next_step)()
    assert (node.disks[0].read_bytes() == sbd_disk()) is (next_step == "give_back")


@pytest.mark.parametrize("step", ["take", "give_back", "restore"])
def test_another_disk_under_the_same_path_is_never_written(node, cluster, step):
    file_system = bytes(65536) + b"data".ljust(MIB, b".")
    node.disks[1].write_bytes(file_system)
    with pytest.raises(CommandFailed, match="neither the SBD disk"):
        getattr(node.handover(), step)()
    assert [disk.read_bytes() for disk in node.disks] == [sbd_disk(), file_system]


def test_a_fence_device_from_a_template_is_converted(node):
    node.set_up(disk_count=1, agent="fence_ipmilan")
    template = DEVICE.format(agent="fence_sbd").replace("primitive", "template").replace('id="', 'id="t-')
    node.add("resources", template, '<clone id="all"><primitive id="pill" template="t-fence"/></clone>')
    assert node.run().return_value == 0
    device = next(device for device in read_devices(node.first_cib()) if device.id == "pill")
    assert (device.agent, device.parameters) == ("fence_quorate_disk", {"arbiter": "sbd"})
    assert set(device.hosts) == {"n1", "n2"}


def test_sbd_on_a_remote_node_is_not_overlooked(node):
    node.set_up(disk_count=1)
    node.add("resources", '<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>')
    node.add("nodes", '<node id="far" uname="far" type="remote"/>')
    assert "far: if sbd runs there" in node.run("--dry-run").output
    node.disks[0].write_bytes(sbd_disk(("n1", "n2", "far")))
    assert node.run().return_value == Exit.UNSAFE


def test_a_dry_run_does_not_need_the_disks(node):
    node.set_up(disk_count=1)
    node.disks[0].unlink()
    result = node.run("--dry-run")
    assert result.return_value == 0 and f'device = "{node.disks[0]}"' in result.output
    assert f"{node.disks[0]}: there is no such device" in result.output.partition("To be fixed")[2]
    assert node.run().return_value == Exit.CONFIG


@pytest.mark.parametrize(("options", "expected"), [("", ""), ("-z", "sbd's option -z")])
def test_sbd_with_disks_needs_quorum_only_on_request(options, expected):
    sbd = parse_sbd_settings(f'SBD_DEVICE=/dev/a\nSBD_OPTS="{options}"')
    assert resets.find_reset_cause(running(count=2), sbd) == expected


def test_corosync_still_lets_either_of_two_nodes_continue_with_several_disks(node, cluster):
    node.handover().take()
    assert needs_two_node(cluster.shared_settings.apply_to(node.settings()))


def test_a_disk_that_sbd_has_created_anew_does_not_block_the_way_back(node, cluster):
    node.handover().take()
    new_disk = sbd_disk(watchdog_seconds=30)
    node.disks[1].write_bytes(new_disk)
    with pytest.raises(CommandFailed, match="neither the SBD disk"):
        node.handover().take()
    node.handover().give_back()
    assert [disk.read_bytes() for disk in node.disks] == [sbd_disk(), new_disk]


def test_a_node_with_other_paths_to_the_disks_gives_them_back(node, cluster, monkeypatch):
    monkeypatch.setattr(import_disks, "_WRITERS_WAIT_SECONDS", 0)
    links = [disk.with_suffix(".link") for disk in node.disks]
    for link, disk in zip(links, node.disks, strict=True):
        link.symlink_to(disk)
    (node.directory / "etc/default/sbd").write_text(f"SBD_DEVICE={links[0]};{links[1]}")
    assert node.run(node="n2").return_value == 0
    node.handover().take()
    import_disks.SbdDiskHandover(node.directory / "n2/quorate.toml", node.settings("n2")).give_back()
    assert not cluster.shared_settings.arbiters


def test_no_disk_is_touched_without_the_key(node, cluster):
    (node.directory / "n1/key").unlink()
    with pytest.raises(CommandFailed):
        node.handover().take()
    assert all(disk.read_bytes() == sbd_disk() for disk in node.disks)


def test_the_saved_disks_are_kept_while_sbd_needs_them(node, cluster):
    node.handover().take()
    files_before = node.files()
    for option in ("--undo", "--force"):
        refusal = node.run(option)
        assert refusal.return_value != 0 and "switch --undo" in refusal.output and node.files() == files_before
    node.handover().give_back()
    node.disks[0].unlink()
    assert node.run("--undo").return_value == 0


def test_a_second_switch_does_not_start_with_sbds_disk_as_an_arbiter(node, monkeypatch):
    node.set_up(disk_count=1)
    assert node.run().return_value == 0
    path = node.directory / "n1/quorate.toml"
    arbiter = f'[[arbiters]]\nname = "sbd"\nkind = "disk"\noptions = {{ device = "{node.disks[0]}" }}\n'
    path.write_text(path.read_text().replace("two_node = true", "") + arbiter)
    monkeypatch.setattr(old_cluster, "running_cib", lambda: running(count=2, maintenance_mode="true"))
    monkeypatch.setattr(switch, "has_systemd", lambda: False)
    monkeypatch.setattr(switch, "examine_machine", lambda settings: iter(()))
    refusal = node.run("switch")
    assert refusal.return_value == Exit.UNSAFE and "quorate import --force" in refusal.output


def serve(monkeypatch, module, cib):
    """Make a module find a running cluster of two nodes with this CIB."""
    backend = SimpleNamespace(cib=lambda: cib, status=lambda cib: status(2, ("n1", "n2")), close=lambda: None)
    monkeypatch.setattr(module, "open_backend", lambda call: backend)


def test_no_node_goes_back_while_the_loss_of_quorum_would_reset_the_others(node, monkeypatch):
    options = {"stonith_watchdog_timeout": "10s", "maintenance_mode": "true"}
    node.set_up(**options)
    assert node.run().return_value == 0
    monkeypatch.setattr(switch, "is_manager_running", lambda settings: True)
    monkeypatch.setattr(switch, "has_systemd", lambda: False)
    serve(monkeypatch, switch, running(count=2, have_watchdog="true", **options))
    refusal = node.run("switch", "--undo")
    assert refusal.return_value == Exit.UNSAFE and "manage --undo" in refusal.output
    serve(monkeypatch, switch, running(count=2, have_watchdog="false", **options))
    assert node.run("switch", "--undo").return_value == 0


def test_force_takes_no_disk_while_sbd_may_hold_a_watchdog(node, cluster, monkeypatch):
    cib = running(count=2)
    attribute = '<instance_attributes id="u"><nvpair id="u1" name="#watchdog-unarmed" value="1"/></instance_attributes>'
    state = cib.status.find("node_state[@uname='n2']")
    state[:] = [parse_fragment(f'<transient_attributes id="2">{attribute}</transient_attributes>'.encode())]
    serve(monkeypatch, steps, Cib(cib.root))
    monkeypatch.setattr(steps, "set_cluster_option", lambda *arguments: None)
    assert "left alone" in node.run("manage", "--force").output
    assert all(disk.read_bytes() == sbd_disk() for disk in node.disks)


@pytest.mark.parametrize("variables", ["SBD_WATCHDOG_DEV=/dev/null\n", ""])
def test_manage_refuses_if_the_fence_device_would_have_no_disk(node, monkeypatch, variables):
    node.set_up(disk_count=1, variables=variables)
    assert node.run().return_value == 0
    monkeypatch.setattr(steps, "_check_nodes_switched_alike", lambda facts: None)
    facts = DoctorFacts(settings=node.settings(), cib=node.first_cib(), now=0, fencing_attempts=None)
    if not variables:
        steps.check_safe_to_manage(facts, steps.imported_cib(node.settings()))
        (node.directory / "n1/state/imported-sbd-disks").unlink()
    with pytest.raises(CommandFailed, match="cannot fence"):
        steps.check_safe_to_manage(facts, steps.imported_cib(node.settings()))


@pytest.mark.parametrize(("seconds", "lease_ms"), [(5, None), (60, "63000"), (900, "600000")])
def test_the_lease_bridges_the_stall_that_sbd_bore(seconds, lease_ms):
    assert arbiter_options("/dev/sdb", seconds).get("lease_ms") == lease_ms
