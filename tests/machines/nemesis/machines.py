"""The lab of a recipe: its plan, the files that its nodes share, and its CIB.

Heartbeats use net1 only. net0 carries the client and the way to the third machine, which is the lock service, the
witness or the reference address. A lock service and a quorum disk exist twice, so that `quorate arbiter change` has a
place to move to.
"""

from __future__ import annotations

import dataclasses
import json
import os
import shlex
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.core.arbitration import disk_format
from quorate.host.disk.setup import create_disk
from quorate.lab import Laboratory, LabPlan
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack
from quorate.lab.stacks.configuration import NGINX_CONF, fence_device_primitive, harmless_address_primitive, primitive
from quorate.lab.stacks.quorate import BIN
from quorate.model import python
from quorate.model.arbiters import Arbiter
from quorate.model.files import authkey
from tests import REPO_ROOT
from tests.cluster import disk_cluster, lock_cluster, third_party
from tests.cluster.third_party import PLACE, THIRD, Files

from .inside import mutated
from .recipes import Recipe

INSIDE = Path(__file__).parent / "inside"
SERVICE = "service"
# The harmless address. Behind it is a web server that each node starts at boot. The service has port 80.
ADDRESS, ADDRESS_IP, ADDRESS_PORT = "address", "10.77.0.101", 8080
SHARED_FILE, STOP_DELAY = "/var/lib/shared-file", "/var/lib/stop-delay"
SETTINGS = "/etc/quorate/quorate.toml"
WATCHDOG, WATCHDOG_MS = "/dev/watchdog", 5_000
BOOT_S = 2.0
LONGEST_LEASE_MS = 8_000  # the default lease; a lock service grants nothing for this long after it has booted
DISKS = (disk_cluster.DEVICE, f"{disk_cluster.DEVICE}-2")
LOCK_PORTS = (lock_cluster.PORT, lock_cluster.PORT + 10)
# The option that says where an arbiter is, with its two values.
PLACES = {"lock": ("url", tuple(f"https://{PLACE}:{port}" for port in LOCK_PORTS)), "disk": ("device", DISKS)}
_OPTIONS = {
    "lock": {
        "url": PLACES["lock"][1][0],
        "server_ca": lock_cluster.CERTIFICATE,
        "token_file": "/etc/quorate/arbiter.token",
    },
    "disk": {"device": DISKS[0]},
    "reference": {"addresses": PLACE},
}


def plan_lab(recipe: Recipe, mutant: str = "") -> LabPlan:
    defence = recipe.defence
    plan = QuorateStack().plan(recipe.nodes, heartbeat_networks=("net1",), two_node=defence.two_node)
    files = {**plan.files, SETTINGS: (_settings(recipe, plan.files[SETTINGS][0]), 0o644), **service_files()}
    node_files: dict[str, Files] = {}
    third_boot: list[list[str]] = []
    if recipe.voter == "lock":
        shared, node_files = lock_cluster.service_files(PLACE, "sqlite", LONGEST_LEASE_MS)
        files |= shared
        text, mode = shared["/etc/quorate/arbiter.toml"]
        for port in LOCK_PORTS:
            path = f"/etc/quorate/arbiter-{port}.toml"
            files[path] = (
                f'state_dir = "/var/lib/locks-{port}"\n' + text.replace(f"port = {LOCK_PORTS[0]}", f"port = {port}"),
                mode,
            )
            third_boot.append(python.module("quorate.cli.quorate_arbiter", "run", "--config", path))
    elif recipe.voter == "witness":
        _, node_files = third_party.witness_files()
        third_boot.append(python.module("quorate.cli.quorate_witness", "run"))
    quorate = (
        ("env", "-C", str(REPO_ROOT), f"{BIN}/python", "-Em", mutated.__name__, mutant)
        if mutant
        else (f"{BIN}/quorate",)
    )
    boot: list[tuple[str, ...]] = [(*quorate, "run", "--config", SETTINGS)]
    if recipe.has_address:
        files["/etc/nginx/nginx.conf"] = (NGINX_CONF.replace("listen 80;", f"listen {ADDRESS_PORT};"), 0o644)
        boot.append(("nginx",))
    return dataclasses.replace(
        plan,
        nodes=(*recipe.nodes, THIRD) if recipe.has_third_machine else recipe.nodes,
        files=files,
        node_files=node_files,
        boot=tuple(boot),
        node_boot={THIRD: tuple(tuple(argv) for argv in third_boot)},
        watchdog=WATCHDOG if defence.has_watchdog else "",
        reboots=True,
        boot_s=BOOT_S,
    )


def make_shared_files(lab: Laboratory, recipe: Recipe) -> Path:
    """Make the service's file and the quorum disks, give each node a hard link to them, and return the path of the
    service's file.
    """
    shared_file = share_file(lab, recipe.nodes, SHARED_FILE, 0)
    if recipe.voter == "disk":
        keys = authkey.parse_key_file(lab.plan.files["/etc/quorate/authkey"][0], "authkey")
        disk_keys = tuple(disk_format.derive_key(key.secret) for key in keys)
        for device in DISKS:
            create_disk(share_file(lab, recipe.nodes, device, disk_cluster.DISK_BYTES), "laboratory", (1, 2), disk_keys)
    return shared_file


def path_on_host(lab: Laboratory, node: str, path: str) -> Path:
    """Return where the host finds a file of the node's /var/lib."""
    return Path(lab.directory, node, "lib", os.path.relpath(path, "/var/lib"))


def configuration(recipe: Recipe) -> Configuration:
    """Return the CIB. The service's stop has no time-out of its own, so that the administrator can change the
    default.
    """
    resources = [primitive(SERVICE, f"lsb:{SERVICE}", None, [("monitor", "10s", "20s"), ("start", "0s", "20s")])]
    properties = {"stonith-enabled": str(recipe.defence.stonith).lower(), "stonith-timeout": "10s"}
    if recipe.voter == "witness":
        resources.append(third_party.with_witness_switches().resources[0])
    elif recipe.has_switch or recipe.has_dead_switch:
        resources.append(fence_device_primitive(recipe.nodes))
    if recipe.has_address:
        resources.append(harmless_address_primitive(ADDRESS, ADDRESS_IP))
    if recipe.has_dead_switch:
        properties["failover-time"] = "10s"  # with a fence device, the default leaves time for the longest stop
    return Configuration(properties=properties, resources=tuple(resources), defaults={"resource-stickiness": "200"})


def share_file(lab: Laboratory, nodes: Sequence[str], path: str, size: int) -> Path:
    """Make one file that all these nodes see at `path`, and return its path on the host."""
    original = Path(lab.directory, os.path.basename(path))
    original.write_bytes(bytes(size))
    for node in nodes:
        os.link(original, path_on_host(lab, node, path))
    return original


def _settings(recipe: Recipe, text: str) -> str:
    defence = recipe.defence
    quorum = (
        f"wait_for_all = {str(defence.wait_for_all).lower()}\nauto_tie_breaker = {str(defence.has_tie_breaker).lower()}"
    )
    text = text.replace("wait_for_all = false", quorum)
    if defence.has_watchdog:
        text += f'[watchdog]\ndevice = "{WATCHDOG}"\ntimeout_ms = {WATCHDOG_MS}\n'
    return text + "".join(_arbiter_table(arbiter) for arbiter in defence.arbiters)


def _arbiter_table(arbiter: Arbiter) -> str:
    """Return the arbiter for quorate.toml, with the keys in which it differs from the defaults."""
    if arbiter.kind == "witness":
        return third_party.WITNESS
    values, defaults = msgspec.to_builtins(arbiter), msgspec.to_builtins(Arbiter(name="", kind=""))
    keys = [
        key for key in ("name", "kind", "hold", "interval_ms", "timeout_ms") if values.get(key) != defaults.get(key)
    ]
    options = {**arbiter.options, **_OPTIONS.get(arbiter.kind, {})}
    lines = ["[[arbiters]]", *(f"{key} = {json.dumps(values[key])}" for key in keys), "[arbiters.options]"]
    return "\n".join([*lines, *(f"{key} = {json.dumps(value)}" for key, value in options.items())]) + "\n"


def service_files() -> Files:
    """Return the files of the service that must never run twice."""
    script = (INSIDE / "service.sh").read_text()
    writer = shlex.join(python.script_argv(str(INSIDE / "writer.py")))
    for name, value in {
        "ADDRESS": VIRTUAL_IP,
        "WRITER": writer,
        "SHARED_FILE": SHARED_FILE,
        "STOP_DELAY": STOP_DELAY,
    }.items():
        script = script.replace(f"@{name}@", value)
    return {f"/etc/init.d/{SERVICE}": (script, 0o755), STOP_DELAY: ("", 0o644)}
