"""Runs the real dnf, zypper and apt in a temporary directory, with package sources that a test fills."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from quorate.base.package_managers.detection import detect_package_manager
from quorate.base.package_managers.interface import PackageManager
from quorate.base.package_managers.runner import UpdateProgramRunner

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# Debian does not install dnf's plug-ins beside zypper, so tests/machines/packages.sh unpacks them here.
DNF_PLUGINS = Path(__file__).resolve().parents[4] / "build/dnf-plugins/usr/lib/python3/dist-packages"
INSTALL_HINT = "`sh tests/machines/packages.sh managers` installs it"
_REQUIRED_PROGRAMS = {
    "dnf": ("dnf", "rpmbuild", "createrepo_c"),
    "zypper": ("zypper", "rpmbuild", "createrepo_c"),
    "apt": ("apt-get", "dpkg-deb", "dpkg-scanpackages"),
}


class PackageRoot:
    """A root directory for one package manager. The programs in `bin` are wrappers that confine it to that root."""

    def __init__(self, top: Path, kind: str) -> None:
        for program in _REQUIRED_PROGRAMS[kind]:
            if shutil.which(program, path=SYSTEM_PATH) is None:
                pytest.skip(f"{program} is not installed; {INSTALL_HINT}")
        self.top, self.kind, self.root = top, kind, top / "root"
        for name in ("root", "bin", "repos", "plugins", "tmp"):
            (top / name).mkdir()
        (top / ".rpmmacros").write_text(f"%_dbpath /var/lib/rpm\n%_tmppath {top}/tmp\n")
        (top / "locks").touch()
        (top / "zypp.conf").write_text("[main]\n")
        (top / "plugins/versionlock.conf").write_text(f"[main]\nenabled=1\nlocklist={top}/locks\n")
        (top / "dnf.conf").write_text(
            f"[main]\ngpgcheck=0\nbest=0\nreposdir={top}/repos\npluginconfpath={top}/plugins\n"
            f"pluginpath={top}/plugins\n"
        )
        wrappers = {
            "dnf": {"rpm": f"--root {self.root}", "dnf": f"-c {top}/dnf.conf --installroot={self.root} --releasever=1"},
            "zypper": {"rpm": f"--root {self.root}", "zypper": f"--root {self.root} --reposd-dir {top}/repos"},
            "apt": {"apt-get": "", "dpkg": f"--root={self.root}"},
        }[kind]
        variables = (
            f"PATH={SYSTEM_PATH} HOME={top} APT_CONFIG={top}/apt.conf ZYPP_LOGFILE={top}/zypp.log "
            f"ZYPP_CONF={top}/zypp.conf PYTHONPATH={DNF_PLUGINS}"
        )
        for name, options in wrappers.items():
            wrapper = top / "bin" / name
            wrapper.write_text(
                f'#!/bin/sh\necho $$ >{top}/{name}.pid\nexport {variables}\nexec {name} {options} "$@"\n'
            )
            wrapper.chmod(0o755)
        if kind == "apt":
            self._prepare_apt()

    def _prepare_apt(self) -> None:
        self.shell(
            "mkdir -p source tree/DEBIAN; cd root; mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d var/log/apt "
            "var/lib/apt/lists/partial var/cache/apt/archives/partial var/lib/dpkg/info var/lib/dpkg/updates; "
            "touch var/lib/dpkg/status"
        )
        (self.root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] copy:{self.top}/source ./\n")
        (self.top / "apt.conf").write_text(
            f'Dir "{self.root}"; Dir::State::status "{self.root}/var/lib/dpkg/status"; APT::Sandbox::User "root";\n'
            f'Dir::Bin::dpkg "/usr/bin/dpkg"; DPkg::Options {{"--root={self.root}"; "--log={self.top}/dpkg.log";}};\n'
        )

    def shell(self, command: str) -> str:
        """Run a shell command that must succeed, and return its output."""
        done = subprocess.run(
            ["/bin/sh", "-c", command],
            cwd=self.top,
            env={"PATH": f"{self.top}/bin:{SYSTEM_PATH}", "HOME": str(self.top)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def manager(self) -> PackageManager:
        """Return a new adapter, as the updater creates one for each task."""
        return detect_package_manager(UpdateProgramRunner(self.top / "output.log", 120))

    def publish(
        self, name: str, version: str, *, tags: str = "", scripts: str = "", source: str = "base", priority: int = 10
    ) -> None:
        """Add an RPM package to a source. It has the configuration files /etc/NAME.conf and /etc/NAME.kept."""
        files = f"/etc/{name}.conf", f"/etc/{name}.kept"
        if "kernel" in name:  # Several versions are installed together, so they cannot share a file.
            files = f"/etc/{name}-{version}.conf", f"/etc/{name}-{version}.kept"
        (self.top / "spec").write_text(
            f"Name: {name}\nVersion: {version}\nRelease: 1\nSummary: x\nLicense: MIT\nBuildArch: noarch\n"
            f"AutoReqProv: no\n{tags}\n%description\nx\n%install\nmkdir -p %{{buildroot}}/etc\n"
            + "".join(f"echo {version} >%{{buildroot}}{file}\n" for file in files)
            + f"{scripts}\n%files\n%config {files[0]}\n%config(noreplace) {files[1]}\n"
        )
        self.shell(
            f"rpmbuild -bb --quiet --define '_rpmdir {self.top}/{source}' --define '__os_install_post %{{nil}}' spec"
            f" && createrepo_c -q --no-database {source}"
        )
        (self.top / "repos" / f"{source}.repo").write_text(
            f"[{source}]\nname={source}\nbaseurl=file://{self.top}/{source}\ngpgcheck=0\npriority={priority}\n"
        )

    def install_published(self) -> None:
        """Install all RPM packages that have been published so far."""
        self.shell("rpm --install base/noarch/*.rpm")

    def installed(self) -> list[str]:
        """Return NAME-VERSION for each installed RPM package."""
        return sorted(self.shell("rpm -qa --qf '%{name}-%{version} '").split())

    def replace_debs(self, **versions: str) -> None:
        """Replace the content of apt's source with these packages, and refresh the lists."""
        self.shell("rm -f source/*")
        for name, version in versions.items():
            (self.top / "tree/DEBIAN/control").write_text(
                f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: x\nDescription: x\n"
            )
            self.shell(f"dpkg-deb -b tree source/{name}_{version}.deb")
        self.shell("cd source && dpkg-scanpackages . >Packages && rm -f ../root/var/lib/apt/lists/*Packages*")
        self.shell("apt-get update")
