"""Upgrade the active node of a pair again and again with each installer, under monitors of 1 s. No action may fail.

Each round installs this checkout's build over itself, so that every file is replaced, and reloads the node.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.machines.storage.machines import CONTROLLERS, TOP, Trouble, built, make_ready, say
from tests.machines.storage.stack import until

from . import packages
from .containers import PACKAGES, Containers
from .pair import ADDRESS, Pair

ACTIVE, STANDBY = CONTROLLERS
LOGS = TOP / "build/installers"
_WAIT_SECONDS = 120
_COPIES_MAX = 3  # The running build, the one before it, and the updater's.


class Installer(NamedTuple):
    """The shell commands of one way to install quorate."""

    first: str
    upgrade: str


_WHEELS = f"--no-index --find-links {PACKAGES} quorate"
_PIP = (
    f"/opt/quorate/bin/python $(echo {PACKAGES}/pip-*.whl)/pip install -q --force-reinstall {_WHEELS}\n"
    "/opt/quorate/bin/quorate setup --quiet"
)
_UV = f"UV_TOOL_DIR=/opt/uv {PACKAGES}/uv tool install -q --offline --force {_WHEELS}\n/opt/uv/quorate/bin/quorate setup --quiet"
_DEB = f"dpkg --force-unsafe-io --install {PACKAGES}/quorate_*.deb"
INSTALLERS = {
    "pip": Installer(f"python3 -Im venv --without-pip /opt/quorate\n{_PIP}", f"{_PIP}\nquorate reload"),
    "deb": Installer(_DEB, _DEB),
    # The environment stays away for a while, as during a download.
    "uv": Installer(_UV, f"rm -r /opt/uv/quorate\nsleep 3\n{_UV}\nquorate reload"),
}

# The stock agent Stateful calls crm_attribute only when its role changes, and ignores the result. `caller` makes the
# same call in each monitor, and fails with it. The stock agent ethmonitor does so with attrd_updater.
_PREPARE = """
mount -o remount,noexec /run
mkdir -p /usr/lib/ocf/resource.d/test
cat >/usr/lib/ocf/resource.d/test/caller <<'END'
#!/bin/sh
echo "$1" >>/var/log/actions
if [ "$1" = monitor ]; then
    $HA_SBIN_DIR/crm_attribute -l reboot -n called -v 1 && crm_attribute -l reboot -n called -G -d 0 || exit 1
fi
exec /usr/lib/ocf/resource.d/heartbeat/Stateful "$@"
END
chmod 755 /usr/lib/ocf/resource.d/test/caller
quorate init --cluster db --node c1=10.77.0.1 --node c2=10.77.0.2
"""
_START_LOCK_SERVICE = """
umask 077
cd /etc/quorate
quorate keygen
quorate-arbiter init --client db --name 10.77.0.1 >arbiter.token
sed -i 's/^# owners.*/owners = ["c1", "c2"]/; s/^ttl_max_ms.*/ttl_max_ms = 10000/' arbiter.toml
systemd-run quorate-arbiter run
"""
_MONITOR = "op monitor interval=1s timeout=20s"
_CONFIGURE = f"""
crm --wait configure load update - <<END
primitive fence-c1 stonith:fence_laboratory params port=c1 pcmk_host_list=c1
primitive fence-c2 stonith:fence_laboratory params port=c2 pcmk_host_list=c2 {_MONITOR}
primitive lock ocf:quorate:lock params url=https://10.77.0.1:5480 lock=web stop_ms=1000 lease_ms=10000 \
    ca_file=/etc/quorate/arbiter.crt {_MONITOR} op start timeout=60s
primitive address ocf:quorate:address params ip={ADDRESS} cidr_netmask=24 {_MONITOR}
primitive check ocf:quorate:check params name=ok script=/bin/true {_MONITOR}
primitive port ocf:quorate:NetworkPort params name=port interface=adm {_MONITOR}
primitive nic ocf:heartbeat:ethmonitor params interface=adm link_status_only=true {_MONITOR}
primitive caller ocf:test:caller {_MONITOR}
group served lock address check port nic caller
location home served 100: c1
location device-home fence-c2 100: c1
END
"""
_TROUBLE = re.compile(r".*(?:action-failed|fail-count|Failed |Fencing (?:History|Actions)|Traceback|No module named).*")


def build_files(installer: str, directory: Path) -> None:
    """Put what the installer needs into a directory, because the machines reach no package index."""
    if installer == "deb":
        if (package := packages.built()) is None:
            raise Trouble("there is no package in dist/: run `make deb`")
        shutil.copy(package, directory)
        return
    version = (built() / "root/usr/bin/python3").readlink().name.removeprefix("python")  # It need not be this one's.
    download = f"pip download -qq --no-deps --python-version {version} pip -r requirements.lock"
    for arguments in ("hatchling build -t wheel", download):
        subprocess.run([sys.executable, "-Pm", *arguments.split(), "-d", directory], cwd=TOP, check=True)
    shutil.copy(Path(sys.executable).with_name("uv"), directory)


def set_up(pair: Pair, installer: Installer) -> None:
    pair.start()
    pair.run_on(CONTROLLERS, f"{installer.first}\n{_PREPARE}")
    pair.run_on([ACTIVE], f"PATH=$PATH:/usr/lib/quorate/bin\n{_START_LOCK_SERVICE}")
    files = pair.type(ACTIVE, "tar cC /etc/quorate authkey arbiter.crt arbiter.token | base64 -w0")
    pair.type(STANDBY, f"echo {files} | base64 -d | tar xC /etc/quorate")
    pair.run_on(CONTROLLERS, "systemctl start quorate")
    until("both nodes are online", pair.are_online, _WAIT_SECONDS)
    pair.type(ACTIVE, _CONFIGURE)
    _check_no_failure(pair)
    until("the services run", lambda: pair.says(ACTIVE, "cat /var/log/actions", "start"), _WAIT_SECONDS)


def upgrade_repeatedly(pair: Pair, installer: Installer, rounds: int) -> str:
    """Run the rounds, and return the result as a line. Raise `Trouble` if anything was disturbed."""
    copies = {_running_copy(pair)}
    for number in range(1, rounds + 1):
        (output,) = pair.run_on([ACTIVE], installer.upgrade)
        if (copy := _running_copy(pair)) in copies:
            raise Trouble(f"the node still runs from {copy}: {output}")
        copies.add(copy)
        _check_undisturbed(pair)
        pair.say(f"upgrade {number} of {rounds}: the node runs from {copy}")
    if len(kept := pair.type(ACTIVE, f"ls -d {copies.pop().parent}/*/").split()) > _COPIES_MAX:
        raise Trouble(f"old copies are not deleted: {kept}")
    monitor_count = _actions(pair).count("monitor")
    pair.type(ACTIVE, "crm --wait resource restart served")  # The lock's keeper is still that of the first build.
    _check_no_failure(pair)
    return f"{rounds} upgrades, {monitor_count} monitors that call crm_attribute; no action of any resource failed"


def _running_copy(pair: Pair) -> Path:
    return Path(pair.type(ACTIVE, "readlink /run/quorate/commands/crm_attribute").strip()).parents[1]


def _actions(pair: Pair) -> list[str]:
    return pair.type(ACTIVE, "cat /var/log/actions").split()


def _check_undisturbed(pair: Pair) -> None:
    count = _actions(pair).count("monitor")
    _check_no_failure(pair)
    until("the new build monitors", lambda: _actions(pair).count("monitor") > count + 1, _WAIT_SECONDS)
    if "stop" in _actions(pair):
        raise Trouble("a service was stopped")


def _check_no_failure(pair: Pair) -> None:
    status = pair.type(STANDBY, "crm_mon -1 --failcounts --fence-history=2")
    if lines := _TROUBLE.findall(status + pair.type(ACTIVE, "journalctl -u 'quorate*' -u 'run-*.service'")):
        raise Trouble("\n".join((*lines, status)))


def try_installer(name: str, rounds: int) -> bool:
    """Run the rounds of one installer on a new pair, print the result, and return whether it passed."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = Path(directory) / "packages"
        shared.mkdir()
        machines = Containers(f"installers-{os.getpid()}-{name}", shared, Path(directory))
        pair = Pair(machines, lambda text: say(f"{name}: {text}"))
        try:
            build_files(name, shared)
            set_up(pair, INSTALLERS[name])
            pair.say(f"passed: {upgrade_repeatedly(pair, INSTALLERS[name], rounds)}")
        except (Trouble, subprocess.SubprocessError) as error:
            pair.say(f"FAILED: {error}\nThe logs are in {LOGS}")
            return False
        finally:
            try:
                for node in CONTROLLERS:
                    (LOGS / f"{name}.{node}.journal").write_text(machines.ask(node, "journalctl")[1])
            finally:
                machines.order("down")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("installers", nargs="*", default=["pip", "deb"])
    parser.add_argument("--rounds", type=int, default=10)
    options = parser.parse_args()
    if not INSTALLERS.keys() >= set(options.installers):
        parser.error(f"the installers are {', '.join(INSTALLERS)}")
    try:
        make_ready()
    except Trouble as error:
        print(f"installers: {error}", file=sys.stderr)
        return 1
    LOGS.mkdir(parents=True, exist_ok=True)
    return 0 if all([try_installer(name, options.rounds) for name in options.installers]) else 1


if __name__ == "__main__":
    sys.exit(main())
