"""Tests of the updater's tasks with fake package managers. No real one is on the PATH."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.core.update.updater import TaskResult, UpdateJob, UpdaterTask
from quorate.host.update import reboots, service
from quorate.model.update import Package, PackageSurvey, UpdateOptions
from quorate.tools.doctor import machine as patching
from tests.messages import has_message

APT_LIST = """\
The following packages have been kept back:
  held-one held-two
The following packages will be upgraded:
  libc6 linux-image-amd64
Inst libc6:i386 [2.36-9] (2.36-9+deb12u4 Debian:12.5/stable [i386]) []
Inst linux-image-6.1.0-18-amd64 (6.1.76-1 Debian:12.5/stable [amd64])
Conf libc6:i386 (2.36-9+deb12u4 Debian:12.5/stable [i386])
"""
DNF5_TABLE = """\
Package           Arch   Version       Repository      Size
Upgrading:
 bash             x86_64 0:5.1.8-9.el9 updates      8.1 MiB
   replacing bash x86_64 0:5.1.8-6.el9 base         8.1 MiB

Operation aborted by the user.
"""
ZYPPER_LIST = '<update kind="package" name="vim" edition="9.1-2.1" arch="x86_64" edition-old="9.0-1.1"><summary>Vi</summary></update>'


class Machine:
    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "bin").mkdir()
        self.program("systemctl")

    def program(self, name: str, cases: str = "") -> None:
        """Create a fake program. `cases` is the body of a shell `case` on its arguments."""
        path = self.root / "bin" / name
        path.write_text(f'#!/bin/sh\necho "{name} $*" >>{self.root}/calls\ncase "$*" in\n{cases}\nesac\n')
        path.chmod(0o755)

    def file(self, name: str, text: str = "") -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def do(
        self,
        task: UpdaterTask,
        survey: PackageSurvey | None = None,
        options: UpdateOptions | None = None,
        kernel: str = "",
    ) -> TaskResult:
        job = UpdateJob(survey=survey, options=options or UpdateOptions(), expected_kernel=kernel)
        return service.TaskExecutor("n1", "quorate", self.root / "output.log", {}, lambda: None).run_task(task, job)

    def call(self, word: str) -> str:
        return [line for line in (self.root / "calls").read_text().splitlines() if word in line][-1]


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(reboots, "ROOT", tmp_path)
    monkeypatch.setattr(patching, "ROOT", tmp_path)
    monkeypatch.setattr(reboots, "running_kernel", lambda: "6.1.0-9-amd64")
    monkeypatch.setattr(service, "REQUIRED_FREE_BYTES", {})
    monkeypatch.setattr(service, "REQUIRED_FREE_BYTES_FOR_KERNEL", {})
    return Machine(tmp_path)


def test_apt_installs_the_versions_of_the_plan(machine: Machine) -> None:
    machine.program("dpkg")
    machine.program(
        "apt-get", f"*--simulate*) echo '{APT_LIST}';;\n*install*) read x || echo \"Configuration file '/etc/a'\";;"
    )
    survey = machine.do(UpdaterTask.SURVEY).survey
    packages = (Package("libc6:i386", "2.36-9+deb12u4", "2.36-9"), Package("linux-image-6.1.0-18-amd64", "6.1.76-1"))
    assert survey == PackageSurvey(
        package_manager="apt",
        count=2,
        packages=packages,
        kept_back=("held-one", "held-two"),
        reboot_reason="a new kernel",
    )
    assert machine.do(UpdaterTask.INSTALL, survey).notes == (
        "/etc/a is kept as it was; the package's is /etc/a.dpkg-dist",
    )
    assert machine.call("install").endswith(
        "install -- libc6:i386=2.36-9+deb12u4"
    ) and "--force-confold" in machine.call("install")


@pytest.mark.parametrize(
    ("program", "cases", "sentence"),
    [
        (
            "apt-get",
            "*update) echo 'E: Failed to fetch x'; exit 100;;",
            "source does not answer (apt-get exited with 100: E: Failed",
        ),
        ("apt-get", "*check) echo 'E: Could not get lock'; exit 100;;", "the package database is locked or broken"),
        ("dpkg", "--audit) echo half configured;;", "an earlier installation is not complete"),
        ("systemctl", "is-enabled*) exit 1;;", "systemctl enable quorate"),
    ],
)
def test_problems_are_found_before_a_node_is_drained(machine: Machine, program: str, cases: str, sentence: str) -> None:
    machine.program("dpkg")
    machine.program("apt-get")
    machine.program(program, cases)
    assert sentence in machine.do(UpdaterTask.SURVEY).problem


def test_a_full_disk_and_a_missing_program(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "no apt, dnf or zypper" in machine.do(UpdaterTask.SURVEY).problem
    assert (
        "/no/such is missing"
        in machine.do(UpdaterTask.SURVEY, options=UpdateOptions(install_command=("/no/such",))).problem
    )
    machine.program("own")
    monkeypatch.setattr(service, "REQUIRED_FREE_BYTES", {str(machine.root): 1 << 60})
    assert "free some space" in machine.do(UpdaterTask.SURVEY, options=UpdateOptions(install_command=("own",))).problem
    assert "own" not in (machine.root / "calls").read_text()  # it is only run to install


def test_dnf_does_not_hide_a_failed_script(machine: Machine) -> None:
    machine.program("rpm")
    machine.program(
        "dnf",
        f"*--assumeno) echo '{DNF5_TABLE}'; exit 1;;\n*upgrade*) echo 'warning: %post(bash) scriptlet failed';;",
    )
    survey = machine.do(UpdaterTask.SURVEY).survey
    assert "scriptlet failed" in machine.do(UpdaterTask.INSTALL, survey).problem
    assert machine.call(" upgrade ").endswith(" upgrade -y bash-0:5.1.8-9.el9.x86_64")


def test_changed_files_are_found_in_the_output_of_dnf5(machine: Machine) -> None:
    machine.program("rpm")
    machine.program(
        "dnf", "*upgrade*) echo '[RPM] /etc/a created as /etc/a.rpmnew\n[RPM] /etc/b saved as /etc/b.rpmsave';;"
    )
    survey = PackageSurvey(package_manager="dnf", count=1, packages=(Package("bash.x86_64", "0:5-1"),))
    notes = machine.do(UpdaterTask.INSTALL, survey).notes
    assert [note.split()[-1] for note in notes] == ["/etc/b.rpmsave", "/etc/a.rpmnew"]


def test_a_node_is_not_drained_if_its_planned_packages_are_no_longer_available(machine: Machine) -> None:
    machine.program("dnf", "*--downloadonly*) echo 'Error: No packages marked for upgrade.'; exit 1;;")
    survey = PackageSurvey(package_manager="dnf", count=1, packages=(Package("bash.x86_64", "0:5-1"),))
    assert "abandon the update and start again" in machine.do(UpdaterTask.CLEAR, survey).problem


@pytest.mark.parametrize(("code", "is_good"), [(0, True), (102, True), (106, False), (107, False)])
def test_the_exit_codes_of_zypper(machine: Machine, code: int, is_good: bool) -> None:
    machine.program("rpm")
    machine.program(
        "zypper", f"*list-updates) echo '{ZYPPER_LIST}';;\n*install*) exit {code};;\n*needs-rebooting) exit 102;;"
    )
    result = machine.do(UpdaterTask.INSTALL, machine.do(UpdaterTask.SURVEY).survey)
    assert (not result.problem, bool(result.reboot_reason)) == (is_good, is_good)
    assert machine.call(" install ").endswith("-- vim.x86_64=9.1-2.1")


def test_the_newest_kernel_of_the_same_flavour_must_run_after_the_reboot(machine: Machine) -> None:
    for name in ("6.1.0-9-amd64", "6.1.0-18-amd64", "6.5.0-1-rt-amd64"):
        machine.file(f"boot/vmlinuz-{name}")
    machine.program("own")
    result = machine.do(UpdaterTask.INSTALL, options=UpdateOptions(install_command=("own",)))
    assert result.expected_kernel == "6.1.0-18-amd64" and result.reboot_reason
    assert (
        "booted the kernel 6.1.0-9-amd64, not 6.1.0-18-amd64"
        in machine.do(UpdaterTask.CONFIRM, kernel=result.expected_kernel).problem
    )


def test_a_hung_check_is_killed(machine: Machine) -> None:
    machine.program("check", "*) exec /bin/sleep 600;;")
    assert (
        "did not exit within 1 s"
        in machine.do(UpdaterTask.VERIFY, options=UpdateOptions(check_command=("check",), timeout_s=1)).problem
    )


def test_the_doctor_names_what_is_not_wired_up(machine: Machine) -> None:
    assert not list(patching.patching_problems())
    machine.file("usr/sbin/needrestart")
    machine.file("usr/bin/unattended-upgrade")
    machine.file("etc/apt/apt.conf.d/50unattended-upgrades", '//Unattended-Upgrade::Automatic-Reboot "true";\n')
    assert [problem.place for problem in patching.patching_problems()] == ["needrestart"]
    machine.file("etc/apt/apt.conf.d/52mine", 'Unattended-Upgrade::Automatic-Reboot "true";\n')
    machine.file(
        "usr/lib/systemd/logind.conf.d/unattended-upgrades-logind-maxdelay.conf", "[Login]\nInhibitDelayMaxSec=30\n"
    )
    machine.file("etc/systemd/logind.conf.d/10-early.conf", "[Login]\nInhibitDelayMaxSec=1h\n")
    assert has_message(str(list(patching.patching_problems())[-1]), "machine.reboots-at-once", seconds="30")
    machine.file(patching.LOGIND_DROP_IN[1:], "[Login]\nInhibitDelayMaxSec=30min\n")
    assert [problem.place for problem in patching.patching_problems()] == ["needrestart"]
