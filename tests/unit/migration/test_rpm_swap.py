"""Tests of `quorate import switch` on an RPM system, with the real rpm, dnf and zypper in a temporary root.

quorate-pacemaker is built from the project's spec file. The other packages and systemctl are stand-ins.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from packages.rpm import build
from quorate.migration import old_cluster, switch
from quorate.tools.doctor.old_stack import old_stack_problems
from quorate.tools.failure import Exit
from quorate.tools.invocation import COMPAT_COMMANDS
from tests.unit.diagnosis.doctor.departure_helpers import running
from tests.unit.host.update.package_roots import INSTALL_HINT, PackageRoot

from .import_helpers import Place

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("rpmbuild"), reason=f"this needs root and rpmbuild; {INSTALL_HINT}"
)
OTHERS = {"corosync", "crmsh", "pacemaker-libs", "pacemaker-schemas", "pcs", "procps-ng", "quorate", "resource-agents"}
BEFORE, AFTER = {*OTHERS, "pacemaker", "pacemaker-cli"}, {*OTHERS, "quorate-pacemaker"}


@pytest.fixture(scope="module")
def package_files(tmp_path_factory) -> dict[str, Path]:
    work = tmp_path_factory.mktemp("packages")
    roots = {name: work / "trees" / name for name in ("quorate", "quorate-arbiter", "quorate-pacemaker")}
    agents = [f"share/quorate/ocf/resource.d/{name}" for name in ("pacemaker/remote", "quorate/controld")]
    for name in (*(f"bin/{command}" for command in COMPAT_COMMANDS), *agents):
        path = roots["quorate"] / "usr/lib/quorate" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o755)
    build.arbiter(roots["quorate-arbiter"])
    build.pacemaker_provider(roots["quorate-pacemaker"], roots["quorate"])
    fields = {**build.names(), **build.scripts(), "VERSION": "1", "RELEASE": "1", "BUNDLED": ""}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SOURCE_DATE_EPOCH", "1700000000")
        built = [file for file in build.build(roots, fields, os.uname().machine, work) if "pacemaker" in file.name]
    options = ["--define", f"_topdir {work}/stand-ins", str(Path(__file__).with_name("pacemaker.spec"))]
    subprocess.run(["rpmbuild", "-bb", "--quiet", *options], check=True)
    return {file.name.rsplit("-", 2)[0]: file for file in (*built, *work.glob("stand-ins/RPMS/noarch/*"))}


class Machine(PackageRoot):
    """An imported node with Pacemaker's packages, pcs and crmsh."""

    def __init__(self, top, kind, package_files):
        super().__init__(top, kind)
        self.place, self.package_files, self.commands = Place(top), package_files, []
        (self.root / "etc/systemd/system/multi-user.target.wants").mkdir(parents=True)
        (self.root / "etc/systemd/system/multi-user.target.wants/pacemaker.service").touch()
        (top / "repos/base.repo").write_text(
            f"[base]\nname=base\nbaseurl=file://{top}/base\ngpgcheck=0\nautorefresh=1\n"
        )
        self.offer(*BEFORE, *AFTER)

    def offer(self, *names):
        """Replace the content of the repository."""
        files = " ".join(str(self.package_files[name]) for name in set(names))
        self.shell(f"rm -rf base root/var/cache; mkdir base && cp {files} base && createrepo_c -q --no-database base")

    def add(self, *names):
        self.shell(f"rpm --install {' '.join(str(self.package_files[name]) for name in names)}")

    def names(self):
        return {package.rpartition("-")[0] for package in self.installed()}

    def run_command(self, command, seconds):
        """Stand in for systemctl. Record each start and stop together with the owner of the command names."""
        if "--now" in command:
            self.commands.append(f"{' '.join(command[1:])}: {self.owner()}")
        for unit in command[2:]:
            if command[1] == "mask":
                (self.root / f"etc/systemd/system/{unit}.service").unlink(missing_ok=True)
                (self.root / f"etc/systemd/system/{unit}.service").symlink_to(os.devnull)
            elif command[1] == "unmask":
                (self.root / f"etc/systemd/system/{unit}.service").unlink(missing_ok=True)
        return ""

    def owner(self):
        """Return whose programs and agents are in place."""
        paths = ("sbin/cibadmin", "sbin/pacemakerd", "libexec/pacemaker/pacemaker-based")
        paths += tuple(f"lib/ocf/resource.d/pacemaker/{agent}" for agent in ("ping", "remote", "controld"))
        files = [self.root / "usr" / path for path in paths]
        if not all(map(os.path.lexists, files)):
            return "nobody"
        owners = {"quorate" if file.is_symlink() or b"quorate" in file.read_bytes() else "Pacemaker" for file in files}
        return " and ".join(sorted(owners))

    def switch(self, *words):
        result = self.place.run("switch", *words)
        assert result.exception is None
        return result

    def kill_switch_in(self, script, *words):
        (self.root / f"pause-in-{script}").touch()
        with ThreadPoolExecutor() as pool:
            attempt = pool.submit(self.switch, *words)
            while not (self.root / "paused").exists():
                assert not attempt.done(), attempt.result().output
                time.sleep(0.02)
            os.killpg(int((self.top / f"{self.kind}.pid").read_text()), signal.SIGKILL)
        for name in (f"pause-in-{script}", "paused"):
            (self.root / name).unlink()
        assert attempt.result().return_value == Exit.ERROR and "` again" in attempt.result().output


@pytest.fixture(params=["dnf", "zypper"])
def machine(request, tmp_path, monkeypatch, package_files):
    machine = Machine(tmp_path, request.param, package_files)
    if request.param == "dnf":  # This records Corosync as a mere dependency, which dnf likes to remove.
        machine.shell("dnf -y install pacemaker pcs crmsh quorate")
    else:
        machine.add(*BEFORE)
    (machine.root / "scripts.log").unlink()
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(old_cluster, "is_process_running", lambda program: False)
    monkeypatch.setattr(old_cluster, "run_command", machine.run_command)
    monkeypatch.setattr(switch, "ROOT", machine.root)
    monkeypatch.setattr(switch, "examine_machine", lambda settings: iter(()))
    monkeypatch.setattr(switch, "has_systemd", lambda: True)
    assert machine.place.run().return_value == 0
    return machine


def test_the_packages_are_swapped_while_no_stack_runs_and_back(machine):
    update = "dnf -y upgrade" if machine.kind == "dnf" else "zypper --non-interactive update"
    machine.shell(update)
    assert machine.names() == BEFORE
    variables = machine.root / "etc/sysconfig/pacemaker"
    variables.write_text("SITE=paris\n")
    result = machine.switch()
    machine.shell(update)
    assert result.return_value == 0 and "warning" not in result.output and machine.names() == AFTER, result.output
    assert "SITE=paris" in (machine.root / "etc/quorate/pacemaker.env").read_text()
    result = machine.switch("--undo")
    assert result.return_value == 0 and machine.names() == BEFORE, result.output
    assert variables.read_text() == "SITE=paris\n"
    assert machine.commands == [
        "disable --now pacemaker corosync: Pacemaker",
        "enable --now quorate: quorate",
        "disable --now quorate: quorate",
        "enable --now corosync pacemaker: Pacemaker",
    ]
    assert (machine.root / "scripts.log").read_text() == "preun /dev/null\npost /dev/null\n"


def test_nothing_is_stopped_until_the_packages_are_at_hand(machine):
    machine.offer(*OTHERS)
    directory = machine.top / "n1/state/packages"
    for words, names, outcome in (
        ((), ("quorate-pacemaker",), AFTER),
        (("--undo",), ("pacemaker", "pacemaker-cli"), BEFORE),
    ):
        machine.commands.clear()
        for name in names:
            refusal = machine.switch(*words)
            assert refusal.return_value == Exit.NOT_INSTALLED and f"RPM files in {directory}" in refusal.output
            assert not machine.commands
            shutil.copy(machine.package_files[name], directory)
        result = machine.switch(*words)
        assert result.return_value == 0 and machine.names() == outcome, result.output


@pytest.mark.parametrize(
    ("package", "reason"),
    [("pacemaker-remote", "would also remove pacemaker-remote"), ("intruder", "cannot be swapped")],
)
def test_a_swap_that_would_harm_another_package_is_refused_first(machine, package, reason):
    machine.add(package)
    refusal = machine.switch()
    assert refusal.return_value == Exit.NOT_INSTALLED and reason in refusal.output, refusal.output
    assert not machine.commands and machine.names() == {*BEFORE, package}


@pytest.mark.parametrize(("script", "is_reversed"), [("preun", False), ("preun", True), ("postun", False)])
def test_a_killed_swap_is_resumed_or_reversed(machine, script, is_reversed):
    machine.kill_switch_in(script)
    if not is_reversed:
        result = machine.switch()
        assert (result.return_value, machine.names(), machine.owner()) == (0, AFTER, "quorate"), result.output
        machine.kill_switch_in("post", "--undo")
    result = machine.switch("--undo")
    assert (result.return_value, machine.names(), machine.owner()) == (0, BEFORE, "Pacemaker"), result.output


def test_a_swap_that_ended_between_removal_and_installation_is_resumed(machine):
    machine.kill_switch_in("preun")
    machine.shell("rpm -qa '*pacemaker' pacemaker-cli | xargs rpm --erase --nodeps --noscripts")
    assert machine.names() == OTHERS
    assert machine.switch().return_value == 0 and machine.names() == AFTER


def test_a_node_that_an_earlier_release_switched_gets_the_swap_without_a_stop(machine, monkeypatch):
    monkeypatch.setattr(switch, "is_manager_running", lambda settings: True)
    cib = running(count=2)
    monkeypatch.setattr(switch, "open_backend", lambda call: SimpleNamespace(cib=lambda: cib, close=lambda: None))
    assert machine.switch().return_value == Exit.UNSAFE and machine.names() == BEFORE
    cib = running(count=2, maintenance_mode="true")

    def remedies():
        return [problem.lines for problem in old_stack_problems(machine.place.settings(), machine.root)]

    assert remedies() == [("quorate import switch",)]
    assert machine.switch().return_value == 0 and machine.names() == AFTER and not machine.commands
    assert remedies() == [("quorate setup",)]  # Corosync's commands are left
    assert (machine.root / "scripts.log").read_text() == "preun /dev/null\n"
    assert machine.switch().return_value == Exit.EXISTS
