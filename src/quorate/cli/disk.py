"""The command `quorate disk`: creates, shows and checks a quorum disk, and writes a poison pill to a node (for the
fence agent).

A quorum disk is a shared block device, like SBD's. It is one kind of *arbiter*, a third party that helps to decide
which partition continues. It holds:
- a *slot* for each node. Only that node writes there: a `Record` with its heartbeat and its part of the lock. A damaged
  block is read as a `Fault`.
- the *lock*, a lease that the nodes agree on through their records. One node holds it at a time, and the disk's vote
  counts for that node's partition. Each tenure of the lock is a *term*, with an increasing number.
- *poison pills*, which tell a node to self-fence. The JSON output and the options call one a "letter". To *evict* a
  node is to fence it with a poison pill.

The lock and a poison pill apply to only one boot of a node, which is identified by its boot id.
"""

from __future__ import annotations

import contextlib
import copy
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from quorate.core.arbitration import disk_format, disk_majority, disk_timing
from quorate.core.arbitration.disk_format import NO_SLOT, Fault, Letter, Record
from quorate.core.arbitration.disk_lease import drift_adjusted_ms
from quorate.core.arbitration.disk_majority import DiskEvidence
from quorate.core.arbitration.disk_timing import PoisonPillEviction
from quorate.host import clock, places
from quorate.host.disk import setup as disk_setup
from quorate.host.disk.access import DiskError, QuorumDisk, open_disk
from quorate.host.disk.parallel import follow_jobs
from quorate.host.disk.service import arbiter_of, disk_keys
from quorate.host.state.identity import read_cluster_id
from quorate.model import settings
from quorate.model.arbiters import Arbiter
from quorate.model.files import authkey
from quorate.model.ids import MILLISECOND
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.words import LocalizedError, in_words
from quorate.tools.node.node_files import is_manager_running

from .json_output import json_option, print_json
from .wrapper import config_option

_POLL_SECONDS = 0.4
_LATENCY_SAMPLES = 20
_SLOW_READ_MS = 100


class _DiskContext:
    """What every subcommand needs: the node's settings, the arbiter, the device path and the keys."""

    def __init__(self, config: str | None, arbiter: str, device: str | None) -> None:
        self.settings = places.load_settings(places.config_path(config))
        self.arbiter: Arbiter | None = None
        try:
            self.arbiter = arbiter_of(self.settings, arbiter)
        except places.PlaceError:
            if device is None or arbiter:
                raise
        configured_device = self.arbiter.options.get("device", "") if self.arbiter is not None else ""
        self.path = Path(device or configured_device)
        self.keys = disk_keys(Path(self.settings.key_file))
        self.node_ids = tuple(node.id for node in self.settings.nodes)

    def node_name(self, node_id: int) -> str:
        return self.settings.name_of(node_id) or f"node {node_id}"

    def open(self, *, writable: bool = False) -> QuorumDisk:
        return open_disk(self.path, self.settings.cluster, self.keys, writable=writable)

    def list_disks(self) -> list[_DiskContext]:
        """Return a context for each of the cluster's quorum disks."""
        contexts = []
        for arbiter in self.settings.arbiters:
            if arbiter.kind == "disk":
                contexts.append(context := copy.copy(self))
                context.arbiter, context.path = arbiter, Path(arbiter.option("device"))
        return contexts

    def name_disk_in(self, text: str) -> str:
        return text if text.startswith(f"{self.path}:") else f"{self.path}: {text}"


def _common_options(command: Any) -> Any:
    for option in (
        config_option,
        click.option("--arbiter", default="", help="The name of the arbiter, if there are several of the kind disk."),
        click.option("--device", type=click.Path(), help="Use this device instead of the arbiter's."),
    ):
        command = option(command)
    return command


@click.group()
def disk() -> None:
    """Create, show and check a quorum disk."""


@disk.command()
@_common_options
@click.option("--force", is_flag=True, help="Write to the device even if it contains other data.")
@click.option("--add", is_flag=True, help="Only add slots for nodes that have none.")
@click.option("--slot", metavar="NODE", help="Only write a new slot for this node. The node must be off.")
def init(config: str | None, arbiter: str, device: str | None, force: bool, add: bool, slot: str | None) -> int:
    """Create a quorum disk on the shared device. Run this once, on one node."""
    try:
        context = _DiskContext(config, arbiter, device)
        if add:
            added_ids = disk_setup.add_slots(context.path, context.settings.cluster, context.node_ids, context.keys)
            click.echo(
                f"slots were added for: {', '.join(map(context.node_name, added_ids)) or 'no node; all have one'}"
            )
            if added_ids:
                click.echo("next: restart quorate on the nodes that were there before, one after the other")
        elif slot is not None:
            node = context.settings.id_of(slot)
            if node is None:
                raise DiskError(f"{slot}: there is no such node in {context.settings.source}")
            disk_setup.reset_slot(context.path, context.settings.cluster, node, context.keys)
            click.echo(f"the slot of {slot} is new")
        else:
            _create_disk(context, force)
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    return 0


def _create_disk(context: _DiskContext, force: bool) -> None:
    cluster, arbiter = context.settings.cluster, _used_arbiter_on(context)
    lease_ms = 0 if arbiter is None else drift_adjusted_ms(arbiter.lease_ms, arbiter.drift_ppm)
    header = disk_setup.create_disk(
        context.path, cluster, context.node_ids, context.keys, force=force, former_lease_ms=lease_ms
    )
    slot_count = len(context.node_ids)
    click.echo(
        f"{context.path}: quorum disk of cluster {cluster}, {slot_count} slots, blocks of {header.block_bytes} bytes"
    )
    if arbiter is not None:
        click.echo("next: `quorate reload` on each node that runs, one after the other")


def _used_arbiter_on(context: _DiskContext) -> Arbiter | None:
    """Return the arbiter that has this device, if some node may be using it."""
    arbiter = next(
        (disk.arbiter for disk in context.list_disks() if disk.path.resolve() == context.path.resolve()), None
    )
    return arbiter if arbiter is not None and _may_cluster_run(context.settings) else None


def _may_cluster_run(node_settings: settings.Settings) -> bool:
    """Return whether quorate runs here, or may run on a peer. The peer of a stopped node depends on the lease most."""
    try:
        return is_manager_running(node_settings) or bool(read_cluster_id(places.places(node_settings).state_dir))
    except OSError:
        return True


@disk.command()
@_common_options
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--majority", is_flag=True, help="Of several disks, show any one, and fail unless most can be read.")
def show(config: str | None, arbiter: str, device: str | None, as_json: bool, majority: bool) -> int:
    """Show the slot of each node, which nodes write, which node has the lock, and poison pills."""
    try:
        context = _DiskContext(config, arbiter, device)
        disks = context.list_disks() if majority and not (arbiter or device) else []
        state = _read_majority(disks) if len(disks) > 1 else _read_state(context)
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    except OSError as error:
        click.echo(f"{context.path}: cannot be read: {error.strerror}; check the disk and its cables", err=True)
        return ExitCode.ERROR
    for line in [json.dumps(state, indent=2)] if as_json else _format_disk_state(state):
        click.echo(line)
    return 0


def _read_state(context: _DiskContext) -> dict[str, Any]:
    quorum_disk = context.open()
    with contextlib.closing(quorum_disk.file):
        return _disk_state(context, quorum_disk)


def _read_majority(disks: list[_DiskContext]) -> dict[str, Any]:
    """Return the state of one disk as soon as most have been read. Raises DiskError if that cannot happen."""
    needed_count = disk_majority.count_spare_disks(len(disks)) + 1
    jobs = [map(_read_state, [context]) for context in disks]
    with contextlib.closing(
        follow_jobs(jobs, lambda index, cause: {"error": disks[index].name_disk_in(cause)})
    ) as polls:
        while True:
            reports = [report for _, report in sorted(next(polls).items())]
            states = [report for report in reports if "error" not in report]
            if len(states) >= needed_count:
                return states[0]
            if len(reports) - len(states) > len(disks) - needed_count:
                raise DiskError("\n".join(report["error"] for report in reports if "error" in report))


def _disk_state(context: _DiskContext, quorum_disk: QuorumDisk) -> dict[str, Any]:
    """Return the state of the disk as a JSON-ready dictionary."""
    header = quorum_disk.header
    live_slots = disk_setup.active_slots(quorum_disk)
    records = quorum_disk.read_records()
    intact_records = [record for record in records if isinstance(record, Record)]
    # `decided_term` is the latest term of the lock that a node knows of, and `holder` is who won that term. The pair
    # (`lineage`, `epoch`) is the version of the holder's cluster configuration.
    newest_record = max(
        intact_records, key=lambda record: (record.decided_term, record.holder.lineage, record.holder.epoch)
    )
    slots = [_slot_state(context, quorum_disk, slot, record, slot in live_slots) for slot, record in enumerate(records)]
    return {
        "device": str(context.path),
        "cluster": header.cluster,
        "disk": header.disk.hex(),
        "block_bytes": header.block_bytes,
        "created": header.created_at,
        "lock": _lock_state(context, header, records, newest_record),
        "slots": slots,
    }


def _lock_state(
    context: _DiskContext, header: disk_format.Header, records: tuple[Record | Fault, ...], newest_record: Record
) -> dict[str, Any]:
    """Return the state of the lock for the JSON output. `newest_record` is the record that knows the latest term."""
    slot = newest_record.holder.slot
    if slot == NO_SLOT or slot >= len(header.nodes):
        return {"state": "free", "term": newest_record.decided_term}
    holder_record = records[slot]
    state = "held"
    if isinstance(holder_record, Record):
        # `released_term` is the highest term that the holder has released
        if holder_record.released_term >= newest_record.decided_term:
            state = "given back"
        elif holder_record.boot != newest_record.holder.boot:  # the holder has rebooted since it took the lock
            state = "held by a former boot"
    return {
        "state": state,
        "term": newest_record.decided_term,
        "holder": context.node_name(header.nodes[slot]),
        # a counter that grows each time the holder renews its lease
        "claims": holder_record.renewal if isinstance(holder_record, Record) else None,
        "lease_ms": holder_record.lease_ms if isinstance(holder_record, Record) else None,
        "epoch": newest_record.holder.epoch,
        "lineage": newest_record.holder.lineage,
    }


def _slot_state(
    context: _DiskContext, quorum_disk: QuorumDisk, slot: int, record: Record | Fault, is_alive: bool
) -> dict[str, Any]:
    """Return the state of one slot for the JSON output. `is_alive` says whether its node is writing heartbeats."""
    node = quorum_disk.header.nodes[slot]
    slot_state: dict[str, Any] = {"slot": slot, "node": context.node_name(node), "id": node}
    if isinstance(record, Fault):
        return {**slot_state, "state": "unusable", "cause": record.text}
    slot_state["state"] = "never written" if record.boot == disk_format.NO_BOOT else "lives" if is_alive else "silent"
    slot_state["sequence"] = record.sequence  # grows with each write
    slot_state["boot"] = record.boot.hex()[:8]
    slot_state["age_ms"] = max(0, clock.wall() * 1000 - record.wall_ms) if record.wall_ms else None
    slot_state["sees"] = [
        context.node_name(other_node_id)
        for other_slot, other_node_id in enumerate(quorum_disk.header.nodes)
        if record.view_bitmap >> other_slot & 1
    ]
    slot_state["manager"] = record.manager  # whether the node's main daemon has reported recently
    slot_state["watchdog_ms"] = record.watchdog_ms
    # the node's own bound on the time from a poison pill until it is certainly off
    slot_state["death_ms"] = record.death_ms
    poison_pill = quorum_disk.read_letter(slot)
    if isinstance(poison_pill, Letter):
        # `answered` is the number of the last poison pill that the node has obeyed
        is_pending = poison_pill.boot == record.boot and poison_pill.number != record.answered
        slot_state["letter"] = {
            "how": poison_pill.how,  # "off" or "reboot"
            "by": context.node_name(poison_pill.by),
            "cause": poison_pill.cause,
            "open": is_pending,  # the node has not obeyed it yet
        }
    elif isinstance(poison_pill, Fault):
        slot_state["letter"] = {"cause": poison_pill.text, "open": False}
    return slot_state


def _format_disk_state(state: dict[str, Any]) -> list[str]:
    created = time.strftime("%Y-%m-%d %H:%M", time.localtime(state["created"]))
    lines = [
        f"{state['device']}: quorum disk of cluster {state['cluster']}, made {created}, blocks of {state['block_bytes']} bytes"
    ]
    lock = state["lock"]
    if lock["state"] == "free":
        lines.append("lock: nobody has it")
    else:
        lines.append(
            f"lock: {lock['holder']}, {lock['state']} (term {lock['term']}, claim {lock['claims']}, lease {lock['lease_ms']} ms)"
        )
    for slot in state["slots"]:
        lines.append(_format_slot(slot))
    return lines


def _format_slot(slot: dict[str, Any]) -> str:
    prefix = f"slot {slot['slot']}: {slot['node']} (id {slot['id']}), {slot['state']}"
    if slot["state"] in ("unusable", "never written"):
        return f"{prefix}: {slot['cause']}" if "cause" in slot else prefix
    age = "" if slot["age_ms"] is None else f", written {slot['age_ms'] / 1000:.0f} s ago by its clock"
    manager = f"sees {' '.join(slot['sees']) or 'nobody'}" if slot["manager"] else "its manager is silent"
    watchdog = f"watchdog {slot['watchdog_ms']} ms" if slot["watchdog_ms"] else "no watchdog is armed"
    pill_note = ""
    if slot.get("letter", {}).get("open"):
        pill_note = f"; a poison pill from {slot['letter']['by']} waits: {slot['letter']['how']}"
    return f"{prefix}, sequence {slot['sequence']}{age}, {manager}, {watchdog}{pill_note}"


@disk.command()
@_common_options
@json_option
def check(config: str | None, arbiter: str, device: str | None, as_json: bool) -> int:
    """Check the quorum disk, its speed and its timing settings."""
    try:
        context = _DiskContext(config, arbiter, device)
        quorum_disk = context.open()
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    try:
        problems = _all_problems(context, quorum_disk)
    except OSError as error:
        problems = [f"{context.path}: cannot be read: {error.strerror}; check the disk and its cables"]
    except DiskError as error:
        problems = [str(error)]
    quorum_disk.file.close()
    if as_json:
        print_json({"device": str(context.path), "problems": problems})
    else:
        click.echo("\n".join(problems) or f"{context.path}: nothing is wrong")
    return ExitCode.ERROR if problems else 0


def find_disk_problems(node_settings: settings.Settings, arbiter: Arbiter) -> list[str]:
    """Return the problems of the disk itself. It must be readable, belong to this cluster, and have an intact slot for
    every node.
    """
    path = Path(arbiter.options.get("device", ""))
    try:
        quorum_disk = open_disk(path, node_settings.cluster, disk_keys(Path(node_settings.key_file)), writable=False)
        with contextlib.closing(quorum_disk.file):
            return _slot_problems(path, quorum_disk, node_settings)
    except (DiskError, authkey.AuthKeyError) as error:
        return [str(error)]
    except OSError as error:
        return [f"{path}: cannot be read: {error.strerror}; check the disk and its cables"]


def refuses_cluster(node_settings: settings.Settings, arbiter: Arbiter, lineage: int) -> bool:
    """Return whether the disk is another cluster's, or its latest holder had a higher lineage. Raises LocalizedError."""
    path = Path(arbiter.option("device"))
    try:
        quorum_disk = open_disk(path, node_settings.cluster, disk_keys(Path(node_settings.key_file)), writable=False)
        with contextlib.closing(quorum_disk.file):
            records = [record for record in quorum_disk.read_records() if isinstance(record, Record)]
            if _is_foreign(quorum_disk, node_settings):
                return True
            problem = "; ".join(_slot_problems(path, quorum_disk, node_settings))
    except (DiskError, authkey.AuthKeyError) as error:
        problem = str(error)
    except OSError as error:
        problem = f"{path}: cannot be read: {error.strerror}; check the disk and its cables"
    if problem:
        raise LocalizedError(say("reset.failed", detail=problem))
    return max(((record.decided_term, record.holder.lineage) for record in records), default=(0, 0))[1] > lineage


def _is_foreign(quorum_disk: QuorumDisk, node_settings: settings.Settings) -> bool:
    """Return whether this node has joined a cluster, and the disk is another one's. Raises OSError."""
    cluster_id = read_cluster_id(places.places(node_settings).state_dir)
    return bool(cluster_id) and disk_format.is_foreign_disk(
        quorum_disk.read_records(), disk_format.cluster_id_digest(cluster_id)
    )


def _slot_problems(path: Path, quorum_disk: QuorumDisk, node_settings: settings.Settings) -> list[str]:
    header = quorum_disk.header
    problems = [
        f"{path}: has no slot for {node.name}; give it one with `quorate disk init --add`"
        for node in node_settings.nodes
        if node.id not in header.nodes
    ]
    if _is_foreign(quorum_disk, node_settings):
        problems.append(f"{path}: {in_words(say('disk.other-cluster'))}")
    for slot, record in enumerate(quorum_disk.read_records()):
        if isinstance(record, Fault):
            owner = header.nodes[slot]
            problems.append(f"{path}: the slot of {node_settings.name_of(owner) or f'node {owner}'} {record.text}")
    return problems


def _all_problems(context: _DiskContext, quorum_disk: QuorumDisk) -> list[str]:
    """Return the problems of the slots, of the read latency and of the timing settings."""
    problems = _slot_problems(context.path, quorum_disk, context.settings)
    started_at = clock.now()
    for _ in range(_LATENCY_SAMPLES):
        quorum_disk.read_records()
    read_ms = (clock.now() - started_at) / _LATENCY_SAMPLES / MILLISECOND
    if read_ms > _SLOW_READ_MS:
        problems.append(
            f"{context.path}: a read takes {read_ms:.0f} ms; raise timeout_ms of the arbiter, or use a faster disk"
        )
    if context.arbiter is not None:
        problems += (
            in_words(problem.message)
            for problem in disk_timing.timing_problems(disk_timing.times_of(context.settings, context.arbiter))
        )
    return problems


@disk.command()
@_common_options
@click.option("--node", required=True, help="The node to evict.")
@click.option("--how", type=click.Choice(["off", "reboot"]), default="reboot")
@click.option(
    "--letter-wait", type=click.IntRange(min=0), default=0, help="How many milliseconds to wait for an answer at least."
)
@click.option("--boot", default="", help="The boot id of the node. Default: the last one that wrote to the disk.")
@click.option("--cause", default="fenced", help="The reason, for people who read the log.")
def evict(
    config: str | None,
    arbiter: str,
    device: str | None,
    node: str,
    how: str,
    letter_wait: int,  # passed on as `pill_timeout_ms`
    boot: str,
    cause: str,
) -> int:
    """Tell a node, through the disk, to switch itself off.

    The command returns when the node is off for certain. The exit code is 1 if that is not known. The pill goes to
    all quorum disks, unless --device names one."""
    try:
        context = _DiskContext(config, arbiter, device)
        disks = [context] if device else context.list_disks() or [context]
        outcome = _evict(disks, [_send_pill(disk, node, how, letter_wait, boot, cause) for disk in disks])
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.ERROR
    except OSError as error:
        click.echo(f"{context.path}: cannot be used: {error.strerror}; check the disk and its cables", err=True)
        return ExitCode.ERROR
    click.echo(outcome[1], err=not outcome[0])
    return 0 if outcome[0] else ExitCode.ERROR


def _evict(disks: list[_DiskContext], jobs: list[Iterator[DiskEvidence]]) -> tuple[bool, str]:
    """Follow the poison pill on each disk until the outcome is known. Return whether the node is off, and a message."""
    polls = (
        follow_jobs(jobs, lambda _, cause: DiskEvidence(is_final=True, text=cause))
        if len(jobs) > 1
        else ({0: report} for report in jobs[0])
    )
    evidence: list[DiskEvidence] = []
    is_off = None
    with contextlib.closing(polls):
        while is_off is None:
            reports = next(polls)
            evidence = [reports.get(index, DiskEvidence()) for index in range(len(disks))]
            is_off = disk_majority.judge_evictions(evidence, clock.now())
    lines = [
        context.name_disk_in(shown.text) if len(disks) > 1 else shown.text
        for context, shown in zip(disks, evidence, strict=True)
        if shown.text
    ]
    needed_count = disk_majority.count_needed_disks(evidence)
    if not is_off and 0 < sum(shown.is_silent for shown in evidence) < needed_count:
        lines.append(
            f"silence counts only on {needed_count} disks; repair the others, or fence the node in another way"
        )
    return is_off, "\n".join(lines)


def _send_pill(
    context: _DiskContext, node: str, action: str, pill_timeout_ms: int, boot: str, cause: str
) -> Iterator[DiskEvidence]:
    """Write a poison pill to the node's slot on one disk, and yield what each poll shows. Raises DiskError and OSError."""
    node_id = context.settings.id_of(node)
    quorum_disk = context.open(writable=True)
    slot = None if node_id is None else quorum_disk.header.slot_of(node_id)
    if slot is None:
        raise DiskError(f"{context.path}: has no slot for {node}; fence it in another way, or see `quorate disk show`")
    record = quorum_disk.read_records()[slot]
    refusal = PoisonPillEviction.refusal_reason(node, record)
    if refusal is not None or isinstance(record, Fault):
        raise DiskError(f"{context.path}: {in_words(refusal or '')}")
    poison_pill = Letter(
        boot=disk_format.boot_digest(boot) if boot else record.boot,
        number=int.from_bytes(os.urandom(7), "big") + 1,
        how=action,
        by=context.settings.node_id,
        wall_ms=clock.wall() * 1000,
        cause=cause,
    )
    # the assumed maximum drift between the nodes' clocks
    drift_ppm = context.arbiter.drift_ppm if context.arbiter is not None else 10_000
    eviction = PoisonPillEviction(
        node,
        record,
        poison_pill,
        clock.now(),
        drift_ppm=drift_ppm,
        pill_timeout_ms=pill_timeout_ms,
        # the caller has named the target's boot id, so it was not just taken from the disk
        is_boot_named=bool(boot),
    )
    with contextlib.closing(quorum_disk.file):
        while True:
            if eviction.needs_rewrite:
                quorum_disk.write_letter(slot, poison_pill)
            started_at = clock.now()
            outcome = eviction.check(
                quorum_disk.read_records()[slot], quorum_disk.read_letter(slot), started_at, clock.now()
            )
            yield eviction.summarize(outcome)
            if outcome is not None:
                return
            time.sleep(_POLL_SECONDS)
