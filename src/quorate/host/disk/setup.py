"""Creates a quorum disk and changes its slots, for `quorate disk init`. A quorum disk is a shared disk that helps to
decide which partition may run resources. Each node has one slot, to which it writes its heartbeat. `disk_format`
defines the on-disk format.

Without `force`, a device is refused unless its whole first MiB is empty, because a file system may start as late as 64
KiB. Another cluster's quorum disk is therefore refused too. A device is always refused if it is in use (mounted), is
being written (perhaps by another machine), or is too small.
"""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Callable
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import msgspec

from quorate.core.arbitration import disk_format
from quorate.core.arbitration.disk_format import Fault, Header, Record
from quorate.host import clock

from .access import BUFFER_BYTES, DiskError, DiskFile, QuorumDisk, open_disk, write_header

# Two samples of the slots are taken this far apart, or `_SAMPLE_HEARTBEATS` heartbeat intervals if that is longer. A
# live node writes in between.
_SAMPLE_SECONDS = 1.5
_SAMPLE_HEARTBEATS = 3
# The time between the two samples of a device that something else may be writing to. It exceeds the longest heartbeat
# interval that the settings allow.
_FOREIGN_SAMPLE_SECONDS = 6.0
# The partition that holds the disk's lease may run resources. Each election of a lease holder has a number, its term. A
# new disk's base term is the creation time shifted by this many bits, so that its terms exceed those of any earlier
# disk.
_BASE_TERM_SHIFT = 20


def active_slots(disk: QuorumDisk, sleep: Callable[[float], None] = time.sleep) -> list[int]:
    """Return the slots that are currently being written, whether or not their content is valid."""
    intervals_ms = [record.interval_ms for record in disk.read_records() if isinstance(record, Record)]
    before = disk.file.read(0, BUFFER_BYTES)
    sleep(max(_SAMPLE_SECONDS, _SAMPLE_HEARTBEATS * max(intervals_ms, default=0) / 1000))
    return _changed_slots(disk.header, before, disk.file.read(0, BUFFER_BYTES))


def _changed_slots(header: Header, before: bytes, after: bytes) -> list[int]:
    offsets = [disk_format.record_at(header.block_bytes, slot, 0) for slot in range(len(header.nodes) + 1)]
    return [slot for slot, (begin, end) in enumerate(pairwise(offsets)) if before[begin:end] != after[begin:end]]


def create_disk(
    path: Path,
    cluster: str,
    nodes: tuple[int, ...],
    keys: tuple[bytes, ...],
    *,
    force: bool = False,
    former_lease_ms: int = 0,
    sleep: Callable[[float], None] = time.sleep,
) -> Header:
    """Create a quorum disk on a device. `keys` are the cluster's keys, oldest first. Raises DiskError.

    A node may still hold the lease of a disk that was here until a moment ago, and the new disk will not show it. So the
    header is written only after `former_lease_ms`.
    """
    _refuse_busy_device(path)
    file = DiskFile(path)
    try:
        _refuse_nonempty_device(file, path, cluster, keys, force, sleep)
        logical, physical = file.sector_bytes()
        block_bytes = 4096 if max(logical, physical) > 512 else 512
        if logical > 4096:
            raise DiskError(f"{path}: writes {logical} bytes at a time, more than 4096; use another device")
        needed_bytes = disk_format.disk_bytes(block_bytes)
        if file.size < needed_bytes:
            raise DiskError(
                f"{path}: is too small: {file.size} bytes, and a quorum disk needs {needed_bytes}; use a larger one"
            )
        header = Header(
            disk=os.urandom(disk_format.ID_BYTES),
            key=os.urandom(disk_format.KEY_BYTES),
            block_bytes=block_bytes,
            cluster=cluster,
            created_at=clock.wall(),
            base_term=clock.wall() << _BASE_TERM_SHIFT,
            nodes=nodes,
        )
        _write_slots(file, header, range(disk_format.SLOTS_MAX))
        if former_lease_ms:
            sleep(former_lease_ms / 1000)
        write_header(file, header, keys)
        return header
    except OSError as error:
        raise DiskError(f"{path}: cannot be written: {error.strerror}; check the disk and its cables") from None
    finally:
        file.close()


def add_slots(path: Path, cluster: str, nodes: tuple[int, ...], keys: tuple[bytes, ...]) -> list[int]:
    """Add slots for the nodes that have none, and return their IDs. Running nodes continue, and see the new slots at
    their next heartbeat.
    """
    disk = open_disk(path, cluster, keys)
    with closing(disk.file):
        new_nodes = [node for node in nodes if node not in disk.header.nodes]
        slots = [*disk.header.nodes]
        if len(slots) + len(new_nodes) > disk_format.SLOTS_MAX:
            raise DiskError(f"{path}: has {disk_format.SLOTS_MAX} slots and no room for {len(new_nodes)} more")
        header = msgspec.structs.replace(disk.header, nodes=(*slots, *new_nodes))
        _write_slots(disk.file, header, range(len(slots), len(header.nodes)))
        write_header(disk.file, header, keys)
        return new_nodes


def reset_slot(
    path: Path, cluster: str, node: int, keys: tuple[bytes, ...], sleep: Callable[[float], None] = time.sleep
) -> None:
    """Reinitialize a damaged slot.

    The slot's node must be off. The nodes elect the lease holder by Paxos, and the slot holds this node's Paxos
    promises, which a reset erases.
    """
    disk = open_disk(path, cluster, keys)
    with closing(disk.file):
        slot = disk.header.slot_of(node)
        if slot is None:
            raise DiskError(f"{path}: has no slot for node {node}; give it one with `quorate disk init --add`")
        if slot in active_slots(disk, sleep):
            raise DiskError(f"{path}: the slot of node {node} is being written: stop quorate there first")
        highest_decided_term = max(  # `decided_term` is the highest term whose lease holder is known
            (record.decided_term for record in disk.read_records() if isinstance(record, Record)), default=0
        )
        _write_slots(disk.file, disk.header, [slot], highest_decided_term)


def _refuse_busy_device(path: Path) -> None:
    """Refuse a block device that is mounted or part of a volume. An exclusive open detects both."""
    if not path.is_block_device():
        return
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_EXCL | os.O_CLOEXEC))
    except OSError as error:
        if error.errno == errno.EBUSY:
            raise DiskError(f"{path}: is in use (mounted, or part of a volume); name a dedicated device") from None
        raise DiskError(f"{path}: cannot be opened: {error.strerror}; it must be a disk that root may write") from None


def _refuse_nonempty_device(
    file: DiskFile, path: Path, cluster: str, keys: tuple[bytes, ...], force: bool, sleep: Callable[[float], None]
) -> None:
    """Refuse a device that holds data, unless `force` is set. Even then, refuse it if something is writing to it."""
    before = file.read(0, BUFFER_BYTES)
    if not any(before):
        return
    header = disk_format.read_header(before[:8192], cluster, keys, file.size)
    if not force:
        raise DiskError(f"{path}: {_describe_content(before, header)}")
    sleep(_FOREIGN_SAMPLE_SECONDS)
    after = file.read(0, BUFFER_BYTES)
    if after != before:
        nodes = (
            [header.nodes[slot] for slot in _changed_slots(header, before, after)] if isinstance(header, Header) else []
        )
        writers = ", ".join(f"node {node}" for node in nodes) or "another machine"
        raise DiskError(f"{path}: {writers} writes to it; stop quorate there first, or what else uses the disk")


def _describe_content(data: bytes, header: Header | Fault) -> str:
    if isinstance(header, Header):
        return "is this cluster's quorum disk already; --force recreates it and erases its recorded state"
    description = header.text.partition(";")[0]
    if header.blank:
        description = f"is not empty, there is something at byte {len(data) - len(data.lstrip(bytes(1)))}"
    return f"{description}; what is on it now will be lost, so use --force if this is the right device"


def _write_slots(file: DiskFile, header: Header, slots: range | list[int], decided_term: int = 0) -> None:
    block_bytes = header.block_bytes
    for slot in slots:
        node = header.nodes[slot] if slot < len(header.nodes) else 0
        blank_record = disk_format.encode_record(
            Record(node_id=node, boot=disk_format.NO_BOOT, decided_term=decided_term), slot, header
        )
        for copy in (0, 1):
            file.write(disk_format.record_at(block_bytes, slot, copy), blank_record)
        file.write(disk_format.letter_at(block_bytes, slot), bytes(block_bytes))
