"""The command `quorate disk`: creates, shows and checks a quorum disk, and writes a poison pill to a node (for the
fence agent).

A poison pill (`Letter` in the code) is a message in a node's slot on the disk that tells the node to self-fence.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from pathlib import Path
from typing import Any

import click

from quorate.core.arbitration import disk_format, disk_timing
from quorate.core.arbitration.disk_format import NO_SLOT, Fault, Letter, Record
from quorate.core.arbitration.disk_timing import Eviction
from quorate.host import clock, places
from quorate.host.disk import setup as disk_setup
from quorate.host.disk.access import DiskError, QuorumDisk, open_disk
from quorate.host.disk.service import arbiter_of, disk_keys
from quorate.model import settings
from quorate.model.arbiters import Arbiter
from quorate.model.files import authkey
from quorate.model.ids import MILLISECOND
from quorate.model.reports import ExitCode
from quorate.model.words import in_words

from .wrapper import config_option

_LOOK_SECONDS = 0.4
_SPEED_READS = 20
_SLOW_MS = 100


class _Given:
    """What every subcommand needs: the node's settings, the arbiter, the device path and the keys."""

    def __init__(self, config: str | None, arbiter: str, device: str | None) -> None:
        self.settings = places.load_settings(places.config_path(config))
        self.arbiter: Arbiter | None = None
        try:
            self.arbiter = arbiter_of(self.settings, arbiter)
        except places.PlaceError:
            if device is None or arbiter:
                raise
        named = self.arbiter.options.get("device", "") if self.arbiter is not None else ""
        self.path = Path(device or named)
        self.keys = disk_keys(Path(self.settings.key_file))
        self.nodes = tuple(node.id for node in self.settings.nodes)

    def name(self, node_id: int) -> str:
        return self.settings.name_of(node_id) or f"node {node_id}"

    def open(self, *, writable: bool = False) -> QuorumDisk:
        return open_disk(self.path, self.settings.cluster, self.keys, writable=writable)


def _options(command: Any) -> Any:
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
@_options
@click.option("--force", is_flag=True, help="Write to the device even if it contains other data.")
@click.option("--add", is_flag=True, help="Only add slots for nodes that have none.")
@click.option("--slot", metavar="NODE", help="Only write a new slot for this node. The node must be off.")
def init(config: str | None, arbiter: str, device: str | None, force: bool, add: bool, slot: str | None) -> int:
    """Create a quorum disk on the shared device. Run this once, on one node."""
    try:
        given = _Given(config, arbiter, device)
        if add:
            added = disk_setup.add_slots(given.path, given.settings.cluster, given.nodes, given.keys)
            click.echo(f"slots were added for: {', '.join(map(given.name, added)) or 'nobody, all have one'}")
            if added:
                click.echo("next: start quorate anew on the nodes that were there before, one after the other")
        elif slot is not None:
            node = given.settings.id_of(slot)
            if node is None:
                raise DiskError(f"{slot}: there is no such node in {given.settings.source}")
            disk_setup.renew_slot(given.path, given.settings.cluster, node, given.keys)
            click.echo(f"the slot of {slot} is new")
        else:
            header = disk_setup.make_disk(given.path, given.settings.cluster, given.nodes, given.keys, force=force)
            cluster, slots = given.settings.cluster, len(given.nodes)
            click.echo(
                f"{given.path}: quorum disk of cluster {cluster}, {slots} slots, blocks of {header.block_bytes} bytes"
            )
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    return 0


@disk.command()
@_options
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def show(config: str | None, arbiter: str, device: str | None, as_json: bool) -> int:
    """Show the slot of each node, which nodes write, which node has the lock, and poison pills (eviction letters)."""
    try:
        given = _Given(config, arbiter, device)
        opened = given.open()
        facts = _facts(given, opened)
        opened.file.close()
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    except OSError as error:
        click.echo(f"{given.path}: cannot be read: {error.strerror}; check the disk and its cables", err=True)
        return ExitCode.ERROR
    for line in [json.dumps(facts, indent=2)] if as_json else _lines(facts):
        click.echo(line)
    return 0


def _facts(given: _Given, opened: QuorumDisk) -> dict[str, Any]:
    """Return the state of the disk as a JSON-ready dictionary."""
    header = opened.header
    living = disk_setup.living_slots(opened)
    records = opened.read_records()
    whole = [record for record in records if isinstance(record, Record)]
    newest = max(whole, key=lambda record: (record.decided, record.holder.lineage, record.holder.epoch))
    slots = [_slot_facts(given, opened, slot, record, slot in living) for slot, record in enumerate(records)]
    return {
        "device": str(given.path),
        "cluster": header.cluster,
        "disk": header.disk.hex(),
        "block_bytes": header.block_bytes,
        "created": header.created,
        "lock": _lock_facts(given, header, records, newest),
        "slots": slots,
    }


def _lock_facts(
    given: _Given, header: disk_format.Header, records: tuple[Record | Fault, ...], newest: Record
) -> dict[str, Any]:
    slot = newest.holder.slot
    if slot == NO_SLOT or slot >= len(header.nodes):
        return {"state": "free", "term": newest.decided}
    holder = records[slot]
    state = "held"
    if isinstance(holder, Record):
        if holder.released >= newest.decided:
            state = "given back"
        elif holder.boot != newest.holder.boot:
            state = "held by a former boot"
    return {
        "state": state,
        "term": newest.decided,
        "holder": given.name(header.nodes[slot]),
        "claims": holder.renewal if isinstance(holder, Record) else None,
        "lease_ms": holder.lease_ms if isinstance(holder, Record) else None,
        "epoch": newest.holder.epoch,
        "lineage": newest.holder.lineage,
    }


def _slot_facts(given: _Given, opened: QuorumDisk, slot: int, record: Record | Fault, lives: bool) -> dict[str, Any]:
    node = opened.header.nodes[slot]
    facts: dict[str, Any] = {"slot": slot, "node": given.name(node), "id": node}
    if isinstance(record, Fault):
        return {**facts, "state": "unusable", "cause": record.text}
    facts["state"] = "never written" if record.boot == disk_format.NO_BOOT else "lives" if lives else "silent"
    facts["sequence"] = record.sequence
    facts["boot"] = record.boot.hex()[:8]
    facts["age_ms"] = max(0, clock.wall() * 1000 - record.wall_ms) if record.wall_ms else None
    facts["sees"] = [given.name(other) for at, other in enumerate(opened.header.nodes) if record.sees >> at & 1]
    facts["manager"] = record.manager
    facts["watchdog_ms"] = record.watchdog_ms
    facts["death_ms"] = record.death_ms
    letter = opened.read_letter(slot)
    if isinstance(letter, Letter):
        due = letter.boot == record.boot and letter.number != record.answered
        facts["letter"] = {"how": letter.how, "by": given.name(letter.by), "cause": letter.cause, "open": due}
    elif isinstance(letter, Fault):
        facts["letter"] = {"cause": letter.text, "open": False}
    return facts


def _lines(facts: dict[str, Any]) -> list[str]:
    made = time.strftime("%Y-%m-%d %H:%M", time.localtime(facts["created"]))
    lines = [
        f"{facts['device']}: quorum disk of cluster {facts['cluster']}, made {made}, blocks of {facts['block_bytes']} bytes"
    ]
    lock = facts["lock"]
    if lock["state"] == "free":
        lines.append("lock: nobody has it")
    else:
        lines.append(
            f"lock: {lock['holder']}, {lock['state']} (term {lock['term']}, claim {lock['claims']}, lease {lock['lease_ms']} ms)"
        )
    for slot in facts["slots"]:
        lines.append(_slot_line(slot))
    return lines


def _slot_line(slot: dict[str, Any]) -> str:
    head = f"slot {slot['slot']}: {slot['node']} (id {slot['id']}), {slot['state']}"
    if slot["state"] in ("unusable", "never written"):
        return f"{head}: {slot['cause']}" if "cause" in slot else head
    age = "" if slot["age_ms"] is None else f", written {slot['age_ms'] / 1000:.0f} s ago by its clock"
    manager = f"sees {' '.join(slot['sees']) or 'nobody'}" if slot["manager"] else "its manager is silent"
    watchdog = f"watchdog {slot['watchdog_ms']} ms" if slot["watchdog_ms"] else "no watchdog is armed"
    letter = ""
    if slot.get("letter", {}).get("open"):
        letter = f"; a letter from {slot['letter']['by']} waits: {slot['letter']['how']}"
    return f"{head}, sequence {slot['sequence']}{age}, {manager}, {watchdog}{letter}"


@disk.command()
@_options
def check(config: str | None, arbiter: str, device: str | None) -> int:
    """Check the quorum disk, its speed and its timing settings."""
    try:
        given = _Given(config, arbiter, device)
        opened = given.open()
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.CONFIG
    try:
        found = _problems(given, opened)
    except OSError as error:
        found = [f"{given.path}: cannot be read: {error.strerror}; check the disk and its cables"]
    opened.file.close()
    for line in found:
        click.echo(line)
    if not found:
        click.echo(f"{given.path}: nothing is wrong")
    return ExitCode.ERROR if found else 0


def faults(chosen: settings.Settings, arbiter: Arbiter) -> list[str]:
    """Return the problems of the disk itself. It must be readable, belong to this cluster, and have an intact slot for
    every node.
    """
    path = Path(arbiter.options.get("device", ""))
    try:
        opened = open_disk(path, chosen.cluster, disk_keys(Path(chosen.key_file)), writable=False)
        with contextlib.closing(opened.file):
            return _slot_problems(path, opened, chosen)
    except (DiskError, authkey.AuthKeyError) as error:
        return [str(error)]
    except OSError as error:
        return [f"{path}: cannot be read: {error.strerror}; check the disk and its cables"]


def _slot_problems(path: Path, opened: QuorumDisk, chosen: settings.Settings) -> list[str]:
    header = opened.header
    found = [
        f"{path}: has no slot for {node.name}; give it one with `quorate disk init --add`"
        for node in chosen.nodes
        if node.id not in header.nodes
    ]
    for slot, record in enumerate(opened.read_records()):
        if isinstance(record, Fault):
            owner = header.nodes[slot]
            found.append(f"{path}: the slot of {chosen.name_of(owner) or f'node {owner}'} {record.text}")
    return found


def _problems(given: _Given, opened: QuorumDisk) -> list[str]:
    """Return the problems of the slots, of the read latency and of the timing settings."""
    found = _slot_problems(given.path, opened, given.settings)
    began = clock.now()
    for _ in range(_SPEED_READS):
        opened.read_records()
    each_ms = (clock.now() - began) / _SPEED_READS / MILLISECOND
    if each_ms > _SLOW_MS:
        found.append(
            f"{given.path}: a read takes {each_ms:.0f} ms; raise timeout_ms of the arbiter, or use a faster disk"
        )
    if given.arbiter is not None:
        found += (
            in_words(each.said) for each in disk_timing.problems(disk_timing.times_of(given.settings, given.arbiter))
        )
    return found


@disk.command()
@_options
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
    letter_wait: int,
    boot: str,
    cause: str,
) -> int:
    """Tell a node, through the disk, to switch itself off.

    The command returns when the node is off for certain. The exit code is 1 if that is not known."""
    try:
        given = _Given(config, arbiter, device)
        outcome = _evict(given, node, how, letter_wait, boot, cause)
    except (DiskError, places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        click.echo(str(error), err=True)
        return ExitCode.ERROR
    except OSError as error:
        click.echo(f"{given.path}: cannot be used: {error.strerror}; check the disk and its cables", err=True)
        return ExitCode.ERROR
    click.echo(outcome[1], err=not outcome[0])
    return 0 if outcome[0] else ExitCode.ERROR


def _evict(given: _Given, node: str, how: str, letter_ms: int, boot: str, cause: str) -> tuple[bool, str]:
    """Write a poison pill to the node's slot, and poll until the outcome is known. Return whether the node is off, and
    a message.
    """
    node_id = given.settings.id_of(node)
    opened = given.open(writable=True)
    slot = None if node_id is None else opened.header.slot_of(node_id)
    if slot is None:
        return False, f"{given.path}: has no slot for {node}; fence it in another way, or see `quorate disk show`"
    record = opened.read_records()[slot]
    refused = Eviction.refused(node, record)
    if refused is not None or isinstance(record, Fault):
        return False, f"{given.path}: {in_words(refused or '')}"
    letter = Letter(
        boot=disk_format.boot_digest(boot) if boot else record.boot,
        number=int.from_bytes(os.urandom(7), "big") + 1,
        how=how,
        by=given.settings.node_id,
        wall_ms=clock.wall() * 1000,
        cause=cause,
    )
    drift = given.arbiter.drift_ppm if given.arbiter is not None else 10_000
    eviction = Eviction(node, record, letter, clock.now(), drift_ppm=drift, letter_ms=letter_ms, is_named=bool(boot))
    while True:
        if eviction.rewrite:
            opened.write_letter(slot, letter)
        began = clock.now()
        outcome = eviction.look(opened.read_records()[slot], opened.read_letter(slot), began, clock.now())
        if outcome is not None:
            opened.file.close()
            return outcome.off, outcome.text
        time.sleep(_LOOK_SECONDS)
