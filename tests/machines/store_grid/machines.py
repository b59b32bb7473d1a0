"""The lab plan and the configuration of one cell: the nodes of the Patroni recipe, with a protection of the nemesis test.

quorate has its shipped timers, and Patroni the faster ones of the recipe. Programs that must not start at the first boot
wait for a file in the shared directory.
"""

from __future__ import annotations

import dataclasses
import os
import shlex
from collections.abc import Iterable
from pathlib import Path

import msgspec

from quorate.lab import LabPlan
from quorate.lab.lab import PATH
from quorate.lab.stacks.quorate import BIN
from quorate.model import python
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.cluster.third_party import PLACE, PORT, THIRD
from tests.machines.installation.guide import put
from tests.machines.nemesis import machines as nemesis
from tests.machines.nemesis.recipes import RECIPES, Recipe
from tests.machines.patroni import nodes, page, programs
from tests.machines.patroni.nodes import NODES

from .cells import Cell, Side

PRIMARY, STANDBY = NODES
NODE_OF: dict[Side, str] = {"primary": PRIMARY, "standby": STANDBY}
INSIDE = Path(__file__).resolve().with_name("inside")
KEYS = ("/usr/bin/python3", "-I", str(INSIDE / "keys.py"))
KEYS_WRITTEN = "/var/log/keys-written"
PRODUCT = "/var/lib/product"  # On each machine, this is a link to the virtual environment of its release.
STATE_DISK = "/run/state-disk"
ETCD_STOPPED = "/run/etcd-stopped"  # While this file exists, etcd is not started again.
JOBS = {f"{kind}-{node}": (kind, node) for kind in ("command", "block") for node in NODES}  # with the first holder
BOOT_S = 10  # A node that is fenced or reset spends this long in its firmware.
_COMMIT_PAUSE_S = 0.2
_JOB_RETRY_S = 8  # Each attempt starts a Python.

_POWER = 'primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2" pcmk_reboot_timeout=10s\n'
_DEVICES = {
    "bmc": _POWER,
    "fabric": f"primitive uplink stonith:fence_heuristics_ping params ping_targets={PLACE} ping_count=2 "
    'ping_good_count=1 pcmk_host_list="n1 n2"\n'
    f'primitive san stonith:fence_ifmib params ip={PLACE} community=c pcmk_host_map="n1:1;n2:2" '
    "snmpget_path={snmp} snmpset_path={snmp} snmpwalk_path={snmp} pcmk_monitor_action=metadata meta provides=unfencing\n"
    "fencing_topology uplink,san\n",
    "watchdog": "",
    "disk": f"{_POWER}primitive pill stonith:fence_quorate_disk\nfencing_topology power pill\n",
    "witness": f'primitive power stonith:fence_quorate_witness params url="http://{PLACE}:{PORT}" insecure=true '
    'cluster=laboratory token_file=/etc/quorate/witness.token pcmk_host_list="n1 n2"\n',
    "none": "property stonith-enabled=false\n",
}


def choose_recipe(cell: Cell) -> Recipe:
    if cell.protection == "disk":
        recipe = RECIPES["disk"]
        return msgspec.structs.replace(recipe, defence=msgspec.structs.replace(recipe.defence, has_watchdog=True))
    return RECIPES[{"watchdog": "lock-lapse", "witness": "witness"}.get(cell.protection, "fencing")]


def format_configuration(cell: Cell, shared: Path) -> str:
    """Return the cell's protection for the crm shell."""
    return _DEVICES[cell.protection].replace("{snmp}", str(shared / "snmp.sh")) + "property failover-time=auto\n"


def plan_lab(cell: Cell, patroni: str, shared: Path, checkouts: Iterable[Path], state_device: int | None) -> LabPlan:
    """Return the plan. `patroni` is the path of the executable.

    `state_device` is the number of a block device for the state of the node that has the fault.
    """
    base, protected = nodes.plan(patroni), nemesis.plan_lab(choose_recipe(cell))
    has_third = cell.is_peer or cell.protection == "fabric" or THIRD in protected.nodes
    plan = dataclasses.replace(
        protected,
        nodes=(*NODES, THIRD) if has_third else NODES,
        files={**base.files, **protected.files, nemesis.SETTINGS: (_format_settings(protected), 0o644)},
        keep_paths=(*base.keep_paths, str(shared), *map(str, checkouts)),
        environment={**base.environment, "PATH": f"{PRODUCT}/bin:{programs.postgres()}:{PATH}"},
        sbin={name: path.replace(BIN, f"{PRODUCT}/bin") for name, path in base.sbin.items()},
        boot_s=BOOT_S,
    )
    for node in NODES:
        plan.node_files.setdefault(node, {})[page.CONFIG] = (_format_patroni_config(cell, plan, node), 0o644)
        mount = _format_mount(cell, state_device) if state_device and node == NODE_OF[cell.side] else ""
        plan.node_boot[node] = (
            ("sh", "-ec", mount + _format_store(cell, plan, node)),
            _after(shared / f"patroni-{node}", f"exec {nodes.DATABASE}"),
            ("/usr/bin/python3", "-I", str(nodes.HERE / "writer.py"), nodes.WRITTEN, str(_COMMIT_PAUSE_S)),
            (*KEYS, "write", KEYS_WRITTEN),
            *(() if cell.is_peer else (*base.boot[1:], *(_plan_job(name, node, shared) for name in JOBS))),
        )
    servers = {
        "etcd": (nodes.etcd_command(plan, THIRD),) if cell.is_peer else (),
        "watchdog": (("quorate-arbiter", "run"),),
        "witness": (("quorate-witness", "run"),),
    }
    plan.node_boot[THIRD] = servers.get(cell.protection, ())
    return plan


def _format_settings(plan: LabPlan) -> str:
    text = put(plan.files[nemesis.SETTINGS][0], {"token_ms = 1000": f"token_ms = {TOKEN_MS_DEFAULT}"})
    return text.replace(f"timeout_ms = {nemesis.WATCHDOG_MS}\n", "") + page.store_section()


def _format_patroni_config(cell: Cell, plan: LabPlan, node: str) -> str:
    """The databases do not flush, because a power cut in the lab loses no cached write."""
    settings = (f"synchronous_mode: {cell.mode == 'sync'}", "ttl: 20", "loop_wait: 2", "retry_timeout: 5")
    changes = {
        "synchronous_mode: true": "\n    ".join(settings),
        "initdb: [": "initdb: [no-sync, ",
        "  pg_hba:": '  basebackup: [no-sync, checkpoint: fast]\n  parameters: {fsync: "off"}\n  pg_hba:',
    }
    if cell.is_peer:
        changes["host: 127.0.0.1:2379"] = f"hosts: {','.join(f'{plan.address(name)}:2379' for name in plan.nodes)}"
    text = page.patroni_config(plan, node, programs.postgres())
    for old, new in changes.items():
        if old not in text:
            raise ValueError(f"Patroni's file in {page.PAGE} has no {old!r}")
        text = text.replace(old, new)
    return text


def _format_mount(cell: Cell, device: int) -> str:
    state = nodes.ETCD_DATA if cell.is_peer else "/var/lib/quorate"
    return f"""mknod /dev/state b {os.major(device)} {os.minor(device)}
mkdir -p {STATE_DISK} {state}
mount /dev/state {STATE_DISK}
mkdir -p {STATE_DISK}/state
mount --bind {STATE_DISK}/state {state}
"""


def _format_store(cell: Cell, plan: LabPlan, node: str) -> str:
    if not cell.is_peer:
        return "exec quorate run"
    plan.node_files[node]["/etc/laboratory/member"] = (shlex.join(["exec", *nodes.etcd_command(plan, node)]), 0o644)
    return f"set +e; while :; do [ -e {ETCD_STOPPED} ] || sh /etc/laboratory/member; sleep 2; done"


def _plan_job(name: str, node: str, shared: Path) -> tuple[str, ...]:
    kind, holder = JOBS[name]
    arguments = (str(INSIDE / "job.py"), kind, name, str(shared))
    if kind == "command":
        command = shlex.join(["quorate", "claim", name, "--wait", "3600", "--", *python.script_argv(*arguments)])
    else:
        command = f"$(readlink {PRODUCT})/bin/python -P {shlex.join(arguments)}"
    loop = f"while :; do setsid -w {command}; sleep {_JOB_RETRY_S}; done"
    return _after(shared / ("holders" if node == holder else "contenders"), loop)


def _after(file: Path, script: str) -> tuple[str, ...]:
    return ("sh", "-c", f"until [ -e {file} ]; do sleep 1; done; {script}")
