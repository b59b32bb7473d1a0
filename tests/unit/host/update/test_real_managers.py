"""Tests of the updater's package tasks with the real dnf, zypper and apt, each confined to a temporary directory."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from quorate.base.package_managers.runner import TaskFailed
from quorate.model.update import Package
from tests.waiting import until

from .package_roots import DNF_PLUGINS, INSTALL_HINT, PackageRoot

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="package managers need root to install into a directory")

MakeRoot = Callable[[str], PackageRoot]
# Package scripts are in Lua, because the root has no shell. The first one waits while the file /pause exists.
PAUSE = 'if posix.stat("/pause") then io.open("/paused", "w"):close() end\n'
PAUSE += 'for _ = 1, 60 do if posix.stat("/pause") then posix.sleep(1) end end\n'
COMPLETE = 'io.open("/completed", "w"):close()\n'


@pytest.fixture
def make_root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> MakeRoot:
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("ZYPP_CONF", str(tmp_path / "zypp.conf"))
    return lambda kind: PackageRoot(tmp_path, kind)


def wait_for_pause(root: PackageRoot) -> None:
    until((root.root / "paused").exists, "the package's script has not started")


def kill_with_children(pid: int) -> None:
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    for process in (pid, *map(int, children)):
        os.kill(process, signal.SIGKILL)


def remedy(failure: pytest.ExceptionInfo[TaskFailed]) -> str:
    """Return the command that a refusal advises, with the options that answer its questions."""
    command = str(failure.value).split("`")[1]
    return command.replace("zypper ", "zypper --non-interactive ").replace("dnf ", "dnf -y ")


@pytest.mark.parametrize(("kind", "script"), [("dnf", "post"), ("dnf", "posttrans"), ("zypper", "post")])
def test_an_interrupted_installation_is_refused_until_it_is_completed(
    make_root: MakeRoot, kind: str, script: str
) -> None:
    """An interruption in %post leaves both versions installed. One in %posttrans leaves no trace in rpm's database."""
    root = make_root(kind)
    root.publish("shop", "1")
    root.install_published()
    between = "%posttrans -p <lua>\n" if script == "post" else ""
    root.publish("shop", "2", scripts=f"%{script} -p <lua>\n{PAUSE}{between}{COMPLETE}")
    packages = root.manager().list_updates().packages
    (root.root / "pause").touch()
    with ThreadPoolExecutor() as pool:
        first = pool.submit(root.manager().install, packages)
        wait_for_pause(root)
        kill_with_children(int((root.top / f"{kind}.pid").read_text()))
        assert isinstance(first.exception(), TaskFailed)
    (root.root / "pause").unlink()
    with pytest.raises(TaskFailed, match="interrupted"):
        root.manager().install(packages)
    with pytest.raises(TaskFailed, match="interrupted") as refusal:
        root.manager().list_updates()
    root.shell(remedy(refusal))
    assert root.installed() == ["shop-2"] and (root.root / "completed").exists()
    assert root.manager().list_updates().count == 0


@pytest.mark.parametrize("kind", ["dnf", "zypper"])
def test_a_plan_refuses_duplicates_but_not_several_kernels(make_root: MakeRoot, kind: str) -> None:
    root = make_root(kind)
    (root.top / "zypp.conf").write_text("[main]\nmultiversion = provides:multiversion(kernel)\n")
    for version in ("1", "2"):
        root.publish("kernel-default", version, tags="Provides: multiversion(kernel), installonlypkg(kernel)")
        root.publish("shop", version)
    root.shell("for each in base/noarch/*.rpm; do rpm --install --force $each; done")
    with pytest.raises(TaskFailed, match="two versions") as refusal:
        root.manager().list_updates()
    root.shell(remedy(refusal))
    assert root.installed() == ["kernel-default-1", "kernel-default-2", "shop-2"]
    assert root.manager().list_updates().count == 0


@pytest.mark.parametrize("kind", ["dnf", "zypper"])
def test_priorities_and_locks_are_obeyed_and_changed_files_are_named(make_root: MakeRoot, kind: str) -> None:
    root = make_root(kind)
    root.publish("shop", "1")
    root.publish("locked", "1")
    root.install_published()
    if kind == "zypper":
        root.shell("mkdir -p root/etc/zypp && zypper addlock locked")
    elif (plugin := DNF_PLUGINS / "dnf-plugins/versionlock.py").exists():
        (root.top / "plugins/versionlock.py").symlink_to(plugin)
        (root.top / "locks").write_text("locked-0:1-1.*\n")
    else:
        pytest.skip(f"dnf's plug-in versionlock is not unpacked; {INSTALL_HINT}")
    for name in ("shop.conf", "shop.kept"):
        (root.root / "etc" / name).write_text("mine\n")
    root.publish("locked", "2")
    root.publish("shop", "1.1")
    root.publish("shop", "2", source="foreign", priority=99)
    packages = root.manager().list_updates().packages
    assert [package.name for package in packages] == ["shop.noarch"]
    root.manager().fetch(packages)
    assert sorted(root.manager().install(packages)) == [
        "/etc/shop.conf was replaced or removed by its package; your version is /etc/shop.conf.rpmsave",
        "/etc/shop.kept is kept as it was; the package's is /etc/shop.kept.rpmnew",
    ]
    assert root.installed() == ["locked-1", "shop-1.1"]


def test_the_plan_is_the_transaction_of_dnf_upgrade(make_root: MakeRoot) -> None:
    root, library = make_root("dnf"), "library" + "-with-a-long-name" * 4
    for name in ("shop", "broken", "former", "kernel"):
        root.publish(name, "1")
    root.install_published()
    root.publish("shop", "2", tags=f"Epoch: 3\nRequires: {library}")
    root.publish(library, "1")
    root.publish("broken", "2", tags="Requires: missing")
    root.publish("renamed", "2", tags="Obsoletes: former < 2")
    root.publish("kernel", "2")
    survey = root.manager().list_updates()
    assert set(survey.packages) == {
        Package("shop.noarch", "3:2-1", "0:1-1"),
        Package("kernel.noarch", "0:2-1", "0:1-1"),
        Package("renamed.noarch", "0:2-1", "0:1-1"),
        Package(f"{library}.noarch", "0:1-1"),
    }
    assert survey.kept_back == ("broken.noarch",)
    for _ in range(2):  # An installation may be repeated.
        root.manager().install(survey.packages)
        assert root.installed() == ["broken-1", "kernel-1", "kernel-2", f"{library}-1", "renamed-2", "shop-2"]


def test_another_zypper_is_waited_for(make_root: MakeRoot) -> None:
    root = make_root("zypper")
    root.publish("shop", "1")
    root.install_published()
    root.publish("shop", "2")
    root.publish("other", "1", scripts=f"%post -p <lua>\n{PAUSE}")
    packages = root.manager().list_updates().packages
    (root.root / "pause").touch()
    with ThreadPoolExecutor() as pool:
        other = pool.submit(root.shell, "zypper --non-interactive install other")
        wait_for_pause(root)
        own = pool.submit(root.manager().install, packages)
        time.sleep(1)  # Without the wait for the lock, zypper fails within this time.
        (root.root / "pause").unlink()
        other.result()
        own.result()
    assert root.installed() == ["other-1", "shop-2"]


def test_apt_installs_what_it_downloaded_after_its_lists_were_refreshed(make_root: MakeRoot) -> None:
    root = make_root("apt")
    root.replace_debs(dpkg="1", shop="1")  # The updater recognises a system with apt by the package dpkg.
    root.shell("apt-get -y install dpkg shop")
    root.replace_debs(shop="2")
    packages = root.manager().list_updates().packages
    root.manager().fetch(packages)
    root.replace_debs(shop="3")
    root.manager().fetch(packages)
    root.manager().install(packages)
    assert "Version: 2" in root.shell("dpkg --status shop")
    assert root.manager().list_updates().packages == (Package("shop", "3", "2"),)
