"""Tests of `quorate service push` and of its page on a simulated cluster, with power cuts, splits and lost machines."""

from __future__ import annotations

import contextlib
import itertools
import re
import shutil
from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.base.service_files.replica import FilesReplica
from quorate.base.service_files.store import InstalledState
from quorate.cli import service as command
from quorate.core import files_gate
from quorate.core.files_gate import FilesGate
from quorate.core.scheduler import constraints
from quorate.core.scheduler.constraints import service_files as bans
from quorate.model.cib.service_files import find_service_files
from quorate.model.health_check import Outcome
from quorate.model.ids import SECOND
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers, encode
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_CONFIGURED, OCF_NOT_INSTALLED
from quorate.model.service import ServiceUnit
from quorate.model.service_files import VERSION_PATTERN
from quorate.model.service_reloads import ReloadOutcome
from quorate.peer_requests import service_files
from quorate.tools.commands import node_comparison
from quorate.tools.commands.reloading import ReloadResult
from quorate.tools.service import node_checks, push, push_command
from tests import REPO_ROOT

from .files_site import DIRECTORY, NAMES, GatedRunner, open_site
from .regressions import assert_catches


@pytest.fixture
def new_site(tmp_path):
    """Return a function that opens a site on which the release "1" was pushed."""
    numbers = itertools.count()

    @contextlib.contextmanager
    def open_pushed_site(**options):
        with open_site(tmp_path / str(next(numbers)), **options) as site:
            site.push("1")
            for node in site.cluster.nodes:
                shutil.rmtree(site.root(node) / "state/service-files/shop/saved", ignore_errors=True)
            yield site

    return open_pushed_site


@pytest.fixture
def site(new_site):
    with new_site() as site:
        yield site


def lose(site, node):
    """Cut the power for good, and wait until the others have fenced the node."""
    site.cluster.boot_delay_range_ns = (10**6 * SECOND, 10**6 * SECOND + 1)
    site.cluster.nodes[node].power_off()
    site.wait(15)


def boot_new_machine(site, *, probe_rc, install_ns):
    """Replace n2 with a machine on which the shop's probe fails until it has the files."""
    lose(site, "n2")
    shutil.rmtree(site.root("n2"))
    site.root("n2").mkdir()
    outcome, usual_install_ns = site.cluster.agents.outcome, site.install_ns

    def outcome_by_files(node, effect, service):
        result = outcome(node, effect, service)
        is_failed = (effect.resource, effect.operation) == ("shop", "monitor") and site.releases(node) == {"none"}
        return replace(result, rc=probe_rc) if is_failed else result

    site.cluster.agents.outcome, site.install_ns = outcome_by_files, install_ns
    site.cluster.nodes["n2"].boot()
    site.wait(20)
    site.install_ns = usual_install_ns


def current_version(site, node="n1"):
    return find_service_files(site.cluster.nodes[node].manager.state.cib)["shop"].version


def test_the_first_push_asks_and_saves_what_it_replaces(tmp_path):
    with open_site(tmp_path) as site:
        assert "were not pushed" in site.warnings()[0]
        site.edit("n1", "1")
        code, output = site.run("push shop")
        assert code == 1 and "each push replaces /etc/shop" in output and "n2 has changes of its own" in output
        assert site.releases("n2") == {"0"} and not current_version(site)
        assert "is saved there, in" in site.push("1")
        assert (site.releases("n2"), site.saved("n2"), site.warnings()) == ({"1"}, {"0"}, [])


def test_a_push_stops_nothing_and_keeps_contents_out_of_the_cib(site):
    site.edit("n1", "2")
    assert site.run("push shop")[0] == 0
    version = current_version(site)
    code, output = site.run("push shop")
    assert code == 0 and "already" in output and current_version(site) == version
    site.crm("resource meta shop set files-test /bin/true")
    assert site.releases("n2") == {"2"} and not site.saved("n2") and not site.checker.stops
    assert b"password" not in site.cluster.nodes["n2"].manager.state.cib.serialize()


def test_undo_walks_back_and_any_version_can_return(site):
    site.push("2")
    site.push("3")
    newest = current_version(site)
    for release in "21":
        assert site.run("push shop --undo", "n2")[0] == 0
        assert site.releases("n1") == site.releases("n2") == {release}
    assert "knows a version of shop before" in site.run("push shop --undo")[1]
    assert site.run(f"push shop --to {newest}")[0] == 0
    assert site.releases("n2") == {"3"} and not site.saved("n1")


def test_a_saved_configuration_does_not_set_the_version_back(site, tmp_path):
    site.crm(f"configure save {tmp_path}/saved")
    site.push("2")
    site.crm(f"configure load replace {tmp_path}/saved")
    assert site.releases("n1") == {"2"}


def test_an_edit_shows_within_a_minute_and_is_saved_by_a_push(site):
    site.wait(55)
    site.edit("n2", "mine", NAMES[:1])
    site.wait(60)
    assert site.warnings()[0].startswith("Files of shop were changed on n2 and not pushed: /etc/shop/a.conf.")
    assert site.run("push shop")[0] == 1 and "mine" in site.releases("n2")
    assert site.run("push shop --yes")[0] == 0
    assert (site.releases("n2"), site.saved("n2")) == ({"1"}, {"mine"})
    assert "has saved them in" in site.warnings()[0]
    shutil.rmtree(site.root("n2") / "state/service-files/shop/saved")
    site.wait(60)
    assert not site.warnings() and not site.checker.stops


def test_refused_files_reach_no_other_node_and_no_start(new_site):
    def scenario():
        with new_site() as site:
            site.test_problem = "line 1: unknown keyword"
            site.edit("n1", "bad")
            code, output = site.run("push shop --yes")
            assert code == 78 and "unknown keyword" in output
            assert (site.releases("n1"), site.releases("n2")) == ({"bad"}, {"1"})
            site.cluster.crash_service("n1", "shop")
            site.wait_for(lambda: site.checker.starts)
            assert site.checker.starts == [("n1", "1")] and site.saved("n1") == {"bad"}

    assert_catches(mock.patch.object(push.FilesPush, "mark_refused", lambda _: None), scenario, "outdated")


def test_a_push_whose_reload_fails_is_undone(site, monkeypatch):
    def reload_resource(*_, **__):
        outcome = ReloadOutcome.FAILED if site.releases("n1") == {"2"} else ReloadOutcome.RELOADED
        yield ReloadResult(resource="shop", node="n1", outcome=outcome)

    monkeypatch.setattr(push_command, "reload_resource", reload_resource)
    site.edit("n1", "2")
    code, output = site.run("push shop")
    assert code == 1 and site.releases("n1") == site.releases("n2") == {"1"}
    code, output = site.run(re.search(r"run `quorate service (.*)`", output)[1])
    assert code == 1 and "brings back the files from before" in output and site.releases("n2") == {"2"}


def test_an_undo_that_meets_the_recovery_says_that_the_files_are_back(site, monkeypatch):
    def reload_resource(*_, **__):
        outcome = ReloadOutcome.DOWN if site.releases("n1") == {"2"} else ReloadOutcome.REFUSED
        yield ReloadResult(resource="shop", node="n1", outcome=outcome)

    monkeypatch.setattr(push_command, "reload_resource", reload_resource)
    site.edit("n1", "2")
    code, output = site.run("push shop")
    assert code == 1 and "The earlier files of shop are back" in output and site.releases("n1") == {"1"}


def test_a_push_that_breaks_the_health_check_is_undone(new_site):
    with new_site(meta="health-check=tcp:80 health-check-timeout=1s") as site:
        outcomes = site.cluster.nodes["n1"].machine.check_outcomes
        site.world.watch(
            SECOND // 10,
            lambda: outcomes.update(shop=Outcome.SERVER_ERROR if "2" in site.releases("n1") else Outcome.PASSED),
        )
        site.edit("n1", "2")
        code, output = site.run("push shop")
        assert code == 1 and "is being undone" in output and site.releases("n1") == site.releases("n2") == {"1"}


def test_a_standby_with_the_files_takes_over_although_its_peer_rpc_service_hangs(site):
    with mock.patch.object(GatedRunner, "_install", lambda own, request: None):
        lose(site, "n1")
        site.wait_for(lambda: site.checker.starts == [("n2", "1")], 15)


def test_a_start_does_not_pass_the_slow_undoing_of_refused_edits(site):
    site.test_problem = "line 1: unknown keyword"
    site.edit("n1", "bad")
    assert site.run("push shop --yes")[0] == 78
    install = GatedRunner._install
    with mock.patch.object(GatedRunner, "_install", lambda own, request: request.may_undo or install(own, request)):
        site.cluster.crash_service("n1", "shop")
        site.wait_for(lambda: site.checker.starts == [("n2", "1")], 30)


@pytest.mark.parametrize("rc", [OCF_ERROR, OCF_NOT_CONFIGURED])
def test_a_new_machine_whose_probe_needs_the_files_does_not_stop_the_service(site, rc):
    boot_new_machine(site, probe_rc=rc, install_ns=2 * SECOND)
    assert site.releases("n2") == {"1"} and not site.checker.stops


def test_a_service_that_is_added_again_has_no_version_to_go_back_to(site):
    site.crm("configure delete quorate-files")  # as `quorate service remove` does
    site.push("2")
    assert "knows a version of shop before" in site.run("push shop --undo")[1] and site.releases("n1") == {"2"}


def test_a_path_changes_hands_only_after_a_push_without_it(site):
    """Otherwise, a new machine would install both services' versions of it."""
    site.crm("resource meta shop set files /etc/shop/a.conf")
    site.crm("configure primitive web ocf:heartbeat:Dummy meta files=/etc/shop/certs")
    code, output = site.run("push web --yes")
    assert code and "quorate service push shop" in output
    assert site.run("push shop --yes")[0] == site.run("push web --yes")[0] == 0


def test_a_node_that_was_off_never_starts_the_old_files(new_site):
    def scenario():
        with new_site() as site:
            lose(site, "n2")
            assert "n2 is offline" in site.push("2")
            site.install_ns = 8 * SECOND  # longer than a start waits
            site.crm("configure location home shop inf: n2")
            with mock.patch.object(constraints, "list_file_bans", lambda cluster: ()):  # The gate alone must suffice.
                site.cluster.nodes["n2"].boot()
                site.wait_for(lambda: site.releases("n2") == {"2"})
                site.install_ns = SECOND // 50
                site.wait_for(lambda: site.checker.starts)
            assert site.checker.starts == [("n2", "2")]

    assert_catches(mock.patch.object(files_gate, "GATED_OPERATIONS", ()), scenario, "outdated")


def test_a_service_is_not_stopped_for_a_node_that_lacks_its_files(new_site):
    def scenario():
        with new_site() as site:
            lose(site, "n2")
            site.push("2")
            site.crm("configure location home shop inf: n2")
            (site.root("n2") / DIRECTORY / "PG_VERSION").touch()
            site.cluster.nodes["n2"].boot()
            site.wait(30)
            assert not site.checker.stops, "needless stop"
            assert "cannot install its files: /etc/shop/PG_VERSION belongs to a database" in site.warnings()[0]
            (site.root("n2") / DIRECTORY / "PG_VERSION").unlink()
            site.wait_for(lambda: site.checker.starts == [("n2", "2")])

    assert_catches(mock.patch.object(bans, "_lists", lambda *_: False), scenario, "needless stop")
    with mock.patch.object(bans, "_can_keep", lambda _: False), pytest.raises(AssertionError, match="needless stop"):
        scenario()


def test_a_new_machine_whose_probe_failed_without_the_files_takes_over(new_site):
    def scenario():
        with new_site() as site:
            boot_new_machine(site, probe_rc=OCF_NOT_INSTALLED, install_ns=8 * SECOND)  # longer than a probe waits
            lose(site, "n1")
            assert site.checker.starts == [("n2", "1")], "banned"

    assert_catches(mock.patch.object(files_gate, "_CLEAR_PROBE_CODES", range(10)), scenario, "banned")


def test_no_installation_begins_during_a_start(new_site):
    def scenario():
        with new_site() as site:
            site.cluster.agents.duration_override = lambda _, effect: (3 if effect.operation == "start" else 1) * SECOND
            site.cluster.crash_service("n1", "shop")
            site.wait_for(lambda: site.checker.starts)
            site.edit("n2", "2")
            code, output = site.run("push shop", "n2")
            site.wait(5)
            assert code == 0, output

    assert_catches(
        mock.patch.object(FilesGate, "_may_ask", lambda _, service: not service.requests), scenario, "mixture"
    )


def test_the_status_tells_the_way_out_if_the_only_holder_is_lost(new_site):
    with new_site(nodes=("n1", "n2", "n3")) as site:
        lose(site, "n3")
        site.push("2")
        lose(site, "n1")
        shutil.rmtree(site.root("n2") / "state")
        site.edit("n2", "1")
        site.cluster.nodes["n2"].power_off()
        for node in ("n2", "n3"):
            site.cluster.nodes[node].boot()
        site.checker.starts.clear()
        site.wait(45)
        assert not site.checker.starts and all(site.cluster.nodes[node].machine.is_on for node in ("n2", "n3"))
        assert "has not installed the current version" in site.run("push shop --yes", "n3")[1]
        warning = next(
            text for text in site.warnings("n3") if text.startswith("n3 cannot start shop, because no online")
        )
        assert site.run(re.search(r"run `quorate service (.*)`", warning)[1] + " --yes", "n3")[0] == 0
        site.wait_for(lambda: site.checker.starts)
        site.cluster.nodes["n1"].boot()
        site.wait_for(lambda: site.releases("n1") == {"1"})
        assert site.saved("n1") == {"2"}


@pytest.mark.parametrize(
    ("victim", "stride"),
    [("n1", 4), ("n2", 4), *(pytest.param(node, 1, marks=pytest.mark.soak) for node in ("n1", "n2"))],
)
def test_a_power_cut_at_each_step_of_a_push_leaves_the_old_or_the_new_files(new_site, victim, stride):
    """n2 pushes, and the shop runs on n1. After the cut, the shop must start on each node in turn."""
    outcomes = set()
    with new_site() as site:
        for step in itertools.count(1, stride):
            old, new = site.recorded_release("n1"), f"{step}-cut"
            site.edit("n2", new)
            site.checker.drafts = {"n2": new}
            site.cut, site.step_count = (victim, step), 0
            site.run("push shop --yes", "n2")
            site.cut = None
            if site.step_count < step:
                break
            site.cluster.nodes[victim].boot()
            site.wait(6)
            recorded = site.recorded_release("n1")
            assert recorded in (old, new) and site.releases("n1") == {recorded} and site.releases("n2") == {new}
            if recorded == old:  # The edits are still there, and a second push finishes the job.
                site.push(new, "n2")
            for node in ("n2", "n1"):
                if site.cluster.owners("shop") != [node]:
                    site.crm(f"resource move shop {node}")
                site.wait_for(lambda node=node: site.cluster.owners("shop") == [node])
            site.crm("resource clear shop")
            outcomes.add("old" if recorded == old else "new")
    assert outcomes == {"old", "new"} and step > 8


def test_an_interrupted_installation_does_not_count_as_the_old_version(new_site):
    """The cluster goes back to the old version while the node that has half of the new one is off."""

    def scenario():
        with new_site() as site:
            old_version, save_state = current_version(site), FilesReplica._save_state
            site.crm(f"configure save {(saved := site.root('n1') / 'saved')}")

            def cut_after_first_file(replica, state):
                save_state(replica, state)
                if state.begun and site._working_node == "n2":
                    site.cut, site.step_count = ("n2", len(NAMES) + 2), 0  # Each file is unlinked, and then renamed.

            site.edit("n1", "2")
            with mock.patch.object(FilesReplica, "_save_state", cut_after_first_file):
                site.run("push shop")
            site.cut = None
            assert site.releases("n2") == {"1", "2"}
            lose(site, "n2")
            site.crm(f"-F configure load update {saved}")
            assert current_version(site) == old_version
            site.cluster.nodes["n2"].boot()
            site.wait(10)
            lose(site, "n1")
            assert site.checker.starts == [("n2", "1")]

    assert_catches(
        mock.patch.object(InstalledState, "complete_version", property(lambda state: state.version)),
        scenario,
        "mixture",
    )


def test_pushes_from_both_halves_of_a_split_lose_nothing(new_site):
    def scenario():
        with new_site(meta="overlap=harmless", options={"stonith-enabled": "false"}) as site:
            site.cluster.network.partition([1], [2])
            site.cluster.on_network_changed()
            site.wait(15)
            versions = {}
            for node in ("n1", "n2"):
                site.push(node, node)
                versions[node] = current_version(site, node)
            site.cluster.network.heal()
            site.cluster.on_network_changed()
            site.wait(20)
            ((winner,), (other,)) = site.releases("n1"), site.releases("n2")
            loser = "n1" if winner == "n2" else "n2"
            assert winner == other and site.saved(loser) == {loser}, "no copy"
            assert f"{loser} has replaced changed files" in site.warnings()[0]
            assert re.search(rf"{versions[loser]} +other +{loser}", site.run("push shop --list", winner)[1])
            assert site.run(f"push shop --to {versions[loser]}", winner)[0] == 0
            assert site.releases("n1") == site.releases("n2") == {loser}

    def any_past(replica, version):
        return filter(None, [replica.store.load(replica._state.version)])

    assert_catches(mock.patch.object(FilesReplica, "_load_past", any_past), scenario, "no copy")


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("resource meta shop set files /etc/shop,/etc/quorate/authkey", "belongs to the cluster itself"),
        ("resource meta shop set files /etc/shop,/etc/typo", "this node has no /etc/typo"),
        ("resource meta shop set files etc/shop", "not a plain absolute path"),
        ("resource meta shop delete files", "shop names no files"),
        ("configure primitive web ocf:heartbeat:Dummy meta files=/etc/shop/certs", "among the files of web"),
        (
            "--force configure primitive fs Filesystem device=/dev/x directory=/etc/shop/certs fstype=ext4",
            "fs mounts /etc/shop/certs",
        ),
    ],
)
def test_a_push_is_refused_even_with_force(site, statement, message):
    site.crm(statement)
    site.edit("n1", "2")
    code, output = site.run("push shop --yes --force")
    assert code and message in output and site.releases("n2") == {"1"}


def test_a_node_of_an_earlier_release_refuses_a_push(site):
    lose(site, "n2")
    site.cluster.nodes["n1"].manager.state.cib.status.find("node_state[@uname='n2']").set("rules", "22")
    code, output = site.run("push shop --yes --force")
    assert code == 69 and "n2 has an earlier release" in output


def test_add_supplies_the_files_that_a_node_lacks_and_remove_forgets_them(site, monkeypatch):
    def ask_peers(environ, request, nodes, **_):
        def answer(node):
            has_unit = (site.root(node) / unit).exists()
            unit_facts = (ReadinessFact("unit", "web", "present" * has_unit), ReadinessFact("unit-files", "web", ""))
            facts = () if request.is_probe_only else unit_facts
            report = Readiness(node=node, services={"web-service": PrimitiveReport(facts=facts)})
            return NodeAnswer(data=encode(report))

        return PeerAnswers(answers={node: answer(node) for node in nodes})

    unit = "etc/systemd/system/web.service"
    (site.root("n1") / unit).parent.mkdir(parents=True)
    (site.root("n1") / unit).write_text("[Service]")
    monkeypatch.setattr(command, "describe_unit", lambda name: ServiceUnit(name="web.service", start_ms=1, stop_ms=1))
    monkeypatch.setattr(service_files, "reload_units", reload_units := mock.Mock())
    for module in (node_checks, node_comparison):
        monkeypatch.setattr(module, "ask_peers", ask_peers)
    assert "there is no unit web;" in site.run("add web --yes")[1]
    site.test_problem = "no"
    assert site.run(f"add web --files /{unit} --yes")[0] == 78 and not (site.root("n2") / unit).exists()
    site.test_problem = ""
    code, output = site.run(f"add web --files /{unit} --yes")
    assert code == 0 and "WARNING" not in output and site.cluster.owners("web-service"), output
    assert (site.root("n2") / unit).exists() and reload_units.call_count == 2 and not site.warnings()
    assert site.run("remove web --yes")[0] == 0
    assert b"files-version-web" not in site.cluster.nodes["n1"].manager.state.cib.serialize()
    assert current_version(site)


def test_the_examples_of_the_page(site):
    site.edit("n1", "2", NAMES[:1])
    page = (REPO_ROOT / "docs/recipes/service-files.md").read_text()
    examples = re.findall(r"```sh\n(.*?)\n```(?:\s*```text\n(.*?)```)?", page, re.DOTALL)
    assert len(examples) == page.count("```sh") == 4
    for line, expected in examples:
        if line.startswith("crm "):
            site.crm(line.removeprefix("crm "))
            continue
        code, output = site.run(line.removeprefix("quorate service "))
        lines = [re.sub(VERSION_PATTERN, "ID", text).split() for text in output.splitlines()]
        assert code == 0, output
        for text in expected.splitlines():
            assert text == "..." or re.sub(VERSION_PATTERN, "ID", text).split() in lines, output
