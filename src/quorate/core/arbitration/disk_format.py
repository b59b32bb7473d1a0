"""The on-disk format of a quorum disk: the layout, the encoding of each block, and the errors for unusable blocks.

As in SBD, each node has a *slot* that only it writes, and a mailbox for a poison pill (an order to self-fence). The
disk also acts as a tie-breaker: one node at a time holds a *lease* on its votes. Each period with one holder is a
numbered *term*, and the holder is elected with Disk Paxos. `disk` and `disk_lease` implement these protocols, and
`host/disk/access` does the I/O.

The layout, in blocks of 512 or 4096 bytes, is: two copies of the header, two copies of each node's slot, and one
poison-pill mailbox per slot. A node writes the two copies of its slot alternately, so an interrupted write leaves the
previous copy intact: a torn write counts as no write. A block's contents are in its first 512 bytes, which disks write
atomically; the rest is zero. All numbers are little-endian. The fields and their sizes in bytes are:

    magic 8 | version 2 | kind 1 | slot 1 | block bytes 4 | length 2 | zero 2 | sequence 8 | disk 16 | cluster 16 |
    payload ... | appendix ... | MAC 16 (at 492) | CRC-32 4 (at 508)

Only a slot has an appendix. The length excludes it: releases with format 1 write it as zeros and do not read it.

The MAC is the first half of HMAC-SHA-256 under the disk's own key, and covers all bytes before it. That key is stored
in the header, encrypted with the cluster key. A change of the cluster key therefore affects only the header: the slots
of nodes that are off, and poison pills, stay valid. During a key change, each copy of the header is encrypted with one
of the two keys.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
import zlib
from collections.abc import Sequence

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

MAGIC = b"QUORDISK"
VERSION = 1  # A release refuses any other number, so a compatible change raises only `FORMAT`.
FORMAT = 3  # docs/dev/stored-formats.md
SLOTS_MAX = 32
BLOCK_SIZES = (512, 4096)
ID_BYTES = 16
KEY_BYTES = 32
NO_SLOT = 255
NO_BOOT = NO_CLUSTER = bytes(ID_BYTES)
CAUSE_BYTES_MAX = 120
_CONTENT_BYTES = 512
_MAC_OFFSET = 492
_ENVELOPE = struct.Struct("<8sHBBIHHQ16s16s")
_CRC = struct.Struct("<I")
_HEADER = struct.Struct("<HQQ64s32I32s")
_RECORD = struct.Struct("<I16sQIIIIIBQQB16sQQIQQQQQB16sQQI")
_RECORD_APPENDIX = struct.Struct("<BIB16s")  # the spare disks, `death_ms` for use with them, `FORMAT`, the cluster
_PILL = struct.Struct("<16sQBIQ120s")

KIND_HEADER, KIND_RECORD, KIND_PILL = 1, 2, 3


class Fault(msgspec.Struct, frozen=True, kw_only=True):
    """The reason why a block that was read from the disk cannot be used."""

    what: Sentence  # A localized message with the problem and its remedy. Callers put the block's name before it.
    blank: bool = False  # The block is all zeros.
    # The checksum is wrong, for example after a torn write or because of a bad sector.
    is_damaged: bool = msgspec.field(default=False, name="damaged")

    @property
    def text(self) -> str:
        """The message `what` in English."""
        return in_words(self.what)


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """The header of a quorum disk. Every other block must match it."""

    disk: bytes  # The id of this initialization of the disk.
    key: bytes  # The disk's own key, generated together with `disk`.
    block_bytes: int
    cluster: str
    created_at: int  # Wall-clock seconds, for display only.
    base_term: int  # Lease terms are numbered from here, so a reinitialized disk never repeats a term number.
    nodes: tuple[int, ...]  # The id of the node that owns each slot; 0 for a free slot.

    def __repr__(self) -> str:
        return f"Header(disk={self.disk.hex()}, nodes={self.nodes})"  # The key must never reach a log.

    def slot_of(self, node_id: int) -> int | None:
        return self.nodes.index(node_id) if node_id in self.nodes else None


class LeaseHolder(msgspec.Struct, frozen=True, kw_only=True):
    """The lease holder for one term. This is the value that a Paxos ballot decides.

    `slot` and `boot` (the digest of a boot id) identify the node. `(lineage, epoch)`, compared in that order, is the
    version of its cluster configuration.
    """

    slot: int = NO_SLOT
    boot: bytes = NO_BOOT
    epoch: int = 0
    lineage: int = 0


NO_HOLDER = LeaseHolder()


class Record(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of one node's slot. Only that node writes it.

    The fields form three groups: the heartbeat (up to `end_ms`), the lease (`decided_term` to `margin_ms`), and the Disk
    Paxos ballot (from `ballot_term`).
    """

    node_id: int
    boot: bytes  # The digest of the node's boot id.
    sequence: int = 0  # Incremented with each write.
    wall_ms: int = 0  # The wall clock, for display only.
    interval_ms: int = 0
    watchdog_ms: int = 0  # The watchdog timeout; 0 if no watchdog is armed.
    death_ms: int = 0  # The node's own bound on the time from a poison pill until it is certainly off.
    spare_disks: int = 0  # That bound needs pills on this many other disks too (see `disk_majority`).
    view_bitmap: int = msgspec.field(
        default=0, name="sees"
    )  # One bit for each slot whose node is in this node's view (membership).
    complete: bool = False  # Those nodes have a majority of the votes.
    manager: bool = False  # The node's main cluster process has recently reported that it is alive.
    ending: bool = False  # The node has read a poison pill and is self-fencing.
    end_failed: bool = False  # That self-fencing has failed, so only the watchdog will reset the node.
    answered: int = 0  # The number of the last poison pill that it obeyed.
    end_ms: int = 0  # How long it may take to self-fence after that.
    decided_term: int = msgspec.field(default=0, name="decided")  # The highest term whose holder is known.
    holder: LeaseHolder = NO_HOLDER  # The holder of the term `decided_term`.
    released_term: int = msgspec.field(default=0, name="released")  # The highest term that this node has released.
    renewal: int = 0  # Incremented with each claim (renewal of the lease) by this node.
    lease_ms: int = 0  # The duration of that claim.
    # How long the node may still act after its lease has expired. Only older versions of quorate set it. Newer ones
    # write 0, and instead guarantee to self-fence within a known time.
    margin_ms: int = 0
    ballot_term: int = msgspec.field(default=0, name="term")  # The term whose holder the ballot decides.
    ballot: int = msgspec.field(default=0, name="tried")  # The highest ballot number that this node has begun.
    # The ballot number under which `value` was accepted; 0 if none.
    accepted_ballot: int = msgspec.field(default=0, name="accepted")
    value: LeaseHolder = NO_HOLDER
    is_ballot_abandoned: bool = msgspec.field(default=True, name="given_up")
    cluster: bytes = NO_CLUSTER  # The digest of the ID of the node's cluster, once it has one.


class Letter(msgspec.Struct, frozen=True, kw_only=True):
    """A poison pill in a node's mailbox. It applies to one boot of that node only."""

    boot: bytes
    number: int
    how: str  # "off" or "reboot".
    by: int  # The id of the sending node.
    wall_ms: int
    cause: str = ""  # For display only.


def derive_key(secret: bytes) -> bytes:
    """Derive the key that encrypts the keys of quorum disks from 32 bytes of the cluster key."""
    return hmac.digest(secret, b"quorate quorum disk 1", "sha256")


def boot_digest(boot_id: str) -> bytes:
    return hashlib.sha256(b"quorate boot " + boot_id.encode()).digest()[:ID_BYTES]


def cluster_digest(cluster: str) -> bytes:
    return hashlib.sha256(b"quorate cluster " + cluster.encode()).digest()[:ID_BYTES]


def header_at(block_bytes: int, copy: int) -> int:
    """Return the offset of one of the two copies of the header."""
    return copy * block_bytes


def record_at(block_bytes: int, slot: int, copy: int) -> int:
    """Return the offset of one of the two copies of a slot."""
    return (2 + 2 * slot + copy) * block_bytes


def letter_at(block_bytes: int, slot: int) -> int:
    """Return the offset of a slot's mailbox, which holds its poison pill (`Letter`)."""
    return (2 + 2 * SLOTS_MAX + slot) * block_bytes


def disk_bytes(block_bytes: int) -> int:
    """Return the minimum size of a quorum disk."""
    return letter_at(block_bytes, SLOTS_MAX)


def encode_header(header: Header, key: bytes) -> bytes:
    name = header.cluster.encode()[:64]
    nodes = (*header.nodes, *(0 for _ in range(SLOTS_MAX - len(header.nodes))))
    encrypted_key = _mask_key(header.key, key, header.disk)
    payload = _HEADER.pack(len(header.nodes), header.created_at, header.base_term, name, *nodes, encrypted_key)
    return _sign(header, KIND_HEADER, 0, 0, payload)


def _mask_key(disk_key: bytes, key: bytes, disk: bytes) -> bytes:
    """Encrypt or decrypt a disk's own key with `key`, by XOR. Each mask is used for one key only, because `disk` never
    repeats.
    """
    mask = hmac.digest(key, b"quorate disk key" + disk, "sha256")
    return bytes(key_byte ^ mask_byte for key_byte, mask_byte in zip(disk_key, mask, strict=True))


def encode_record(record: Record, slot: int, header: Header) -> bytes:
    flags = (
        record.complete
        | record.manager << 1
        | record.ending << 2
        | record.end_failed << 3
        | record.is_ballot_abandoned << 4
    )
    holder, value = record.holder, record.value
    payload = _RECORD.pack(
        record.node_id,
        record.boot,
        record.wall_ms,
        record.interval_ms,
        record.watchdog_ms,
        0 if record.spare_disks else record.death_ms,  # An earlier release would rely on this disk alone.
        record.view_bitmap,
        record.lease_ms,
        flags,
        record.answered,
        record.decided_term,
        holder.slot,
        holder.boot,
        holder.epoch,
        holder.lineage,
        record.margin_ms,
        record.released_term,
        record.renewal,
        record.ballot_term,
        record.ballot,
        record.accepted_ballot,
        value.slot,
        value.boot,
        value.epoch,
        value.lineage,
        record.end_ms,
    )
    appendix = _RECORD_APPENDIX.pack(record.spare_disks, record.death_ms, FORMAT, record.cluster)
    return _sign(header, KIND_RECORD, slot, record.sequence, payload, appendix)


def encode_letter(pill: Letter, slot: int, header: Header) -> bytes:
    """Encode a poison pill as the block for a slot's mailbox."""
    cause = pill.cause.encode()[:CAUSE_BYTES_MAX]
    payload = _PILL.pack(pill.boot, pill.number, pill.how == "off", pill.by, pill.wall_ms, cause)
    return _sign(header, KIND_PILL, slot, pill.number, payload)


def _sign(header: Header, kind: int, slot: int, sequence: int, payload: bytes, appendix: bytes = b"") -> bytes:
    head = _ENVELOPE.pack(
        MAGIC,
        VERSION,
        kind,
        slot,
        header.block_bytes,
        len(payload),
        0,
        sequence,
        header.disk,
        cluster_digest(header.cluster),
    )
    content = (head + payload + appendix).ljust(_MAC_OFFSET, b"\0")
    content += hmac.digest(header.key, content, "sha256")[:ID_BYTES]
    return (content + _CRC.pack(zlib.crc32(content))).ljust(header.block_bytes, b"\0")


class _Envelope(msgspec.Struct, frozen=True):
    """The envelope fields and the payload of a block. Its checksum is verified, but its MAC is not."""

    slot: int
    block_bytes: int
    sequence: int
    disk: bytes
    cluster: bytes
    payload: bytes


def read_header(data: bytes, cluster: str, keys: Sequence[bytes], size: int) -> Header | Fault:
    """Decode the header from the first 8192 bytes of a disk (fewer if it is smaller). `size` is the size of the whole
    disk.

    The second copy is used if the first is blank, damaged or encrypted with another key. Neither is used if the other
    holds something else (see `read_again`).
    """
    header = _decode_header_copy(data, cluster, keys)
    if isinstance(header, Fault):
        for block_bytes in BLOCK_SIZES:
            second_copy = _decode_header_copy(data[block_bytes : block_bytes + _CONTENT_BYTES], cluster, keys)
            if isinstance(second_copy, Header) and second_copy.block_bytes == block_bytes:
                header = second_copy
                break
    if isinstance(header, Header) and read_again(data, header) is None:
        return Fault(what=say("disk.header-overwritten"))
    if isinstance(header, Header) and size < disk_bytes(header.block_bytes):
        needed_bytes = disk_bytes(header.block_bytes)
        return Fault(
            what=say("disk.wrong-size", size=size, slots=SLOTS_MAX, block=header.block_bytes, needed=needed_bytes)
        )
    return header


def read_again(data: bytes, previous: Header) -> Header | None:
    """Decode the header of a disk that had the header `previous`. The result includes any slots that were added since.

    Return None if it is no longer that disk. One blank or damaged copy is tolerated. Other data in either copy is not,
    because a partition table or a RAID superblock replaces only one.
    """
    headers = []
    for copy in (0, 1):
        offset = header_at(previous.block_bytes, copy)
        block = data[offset : offset + previous.block_bytes]
        header = _decode_header_copy(block, previous.cluster, (), (previous.key,))
        if isinstance(header, Header) and header.disk == previous.disk:
            headers.append(header)
        elif any(block) and not (isinstance(header, Fault) and header.is_damaged):
            return None
    return max((previous, *headers), key=lambda header: len(header.nodes)) if headers else None


def _decode_header_copy(
    block: bytes, cluster: str, keys: Sequence[bytes], own_keys: tuple[bytes, ...] = ()
) -> Header | Fault:
    """Decode one copy of the header, or return why it cannot be used.

    `keys` are the cluster's keys. `own_keys` are the keys of the disk itself, if they are known.
    """
    envelope = _decode_envelope(block, KIND_HEADER, None)
    if isinstance(envelope, Fault):
        return envelope
    if len(envelope.payload) != _HEADER.size:
        return _malformed_fault()
    count, created, base_term, name, *nodes, encrypted_key = _HEADER.unpack(envelope.payload)
    owner = name.rstrip(b"\0").decode(errors="replace")
    if envelope.cluster != cluster_digest(cluster):
        return Fault(what=say("disk.of-cluster", cluster=owner))
    own_keys = (*own_keys, *(_mask_key(encrypted_key, key, envelope.disk) for key in keys))
    disk_key = next((key for key in own_keys if _is_signed(block, key)), None)
    if disk_key is None:
        return Fault(what=say("disk.other-key"))
    slot_owners = nodes[:count]
    ids = [node for node in slot_owners if node]
    if not 1 <= count <= SLOTS_MAX or len(set(ids)) != len(ids) or envelope.block_bytes not in BLOCK_SIZES:
        return _malformed_fault()
    return Header(
        disk=envelope.disk,
        key=disk_key,
        block_bytes=envelope.block_bytes,
        cluster=cluster,
        created_at=created,
        base_term=base_term,
        nodes=tuple(slot_owners),
    )


def read_record(copies: Sequence[bytes], slot: int, node_id: int, header: Header) -> Record | Fault:
    """Decode both copies of a slot, and return the newer valid one.

    If neither is valid, return a `Fault`. A copy that is not blank explains more, so its fault is preferred.
    """
    results = [_decode_record_copy(data, slot, node_id, header) for data in copies]
    valid_records = [record for record in results if isinstance(record, Record)]
    if valid_records:
        return max(valid_records, key=lambda record: record.sequence)
    faults = [fault for fault in results if isinstance(fault, Fault)]
    return next((fault for fault in faults if not fault.blank), faults[0])


def _decode_record_copy(data: bytes, slot: int, node_id: int, header: Header) -> Record | Fault:
    envelope = _decode_authenticated(data, KIND_RECORD, slot, header)
    if isinstance(envelope, Fault):
        return envelope
    if len(envelope.payload) != _RECORD.size:
        return _malformed_fault()
    (
        owner,
        boot,
        wall_ms,
        interval_ms,
        watchdog_ms,
        death_ms,
        members_mask,
        lease_ms,
        flags,
        acknowledged_pill,
        decided,
        holder_slot,
        holder_boot,
        holder_epoch,
        holder_lineage,
        margin_ms,
        released,
        renewal,
        term,
        ballot,
        accepted,
        value_slot,
        value_boot,
        value_epoch,
        value_lineage,
        end_ms,
    ) = _RECORD.unpack(envelope.payload)
    if owner != node_id:
        return Fault(what=say("disk.slot-of-other", owner=owner, node=node_id))
    spare_disks, shared_death_ms, _, cluster = _RECORD_APPENDIX.unpack_from(data, _ENVELOPE.size + _RECORD.size)
    return Record(
        node_id=owner,
        boot=boot,
        sequence=envelope.sequence,
        wall_ms=wall_ms,
        interval_ms=interval_ms,
        watchdog_ms=watchdog_ms,
        death_ms=shared_death_ms if spare_disks else death_ms,
        spare_disks=spare_disks,
        view_bitmap=members_mask,
        complete=bool(flags & 1),
        manager=bool(flags & 2),
        ending=bool(flags & 4),
        end_failed=bool(flags & 8),
        answered=acknowledged_pill,
        end_ms=end_ms,
        decided_term=decided,
        holder=LeaseHolder(slot=holder_slot, boot=holder_boot, epoch=holder_epoch, lineage=holder_lineage),
        released_term=released,
        renewal=renewal,
        lease_ms=lease_ms,
        margin_ms=margin_ms,
        ballot_term=term,
        ballot=ballot,
        accepted_ballot=accepted,
        value=LeaseHolder(slot=value_slot, boot=value_boot, epoch=value_epoch, lineage=value_lineage),
        is_ballot_abandoned=bool(flags & 16),
        cluster=cluster,
    )


def cluster_id_digest(cluster_id: str) -> bytes:
    return hashlib.sha256(cluster_id.encode()).digest()[:ID_BYTES] if cluster_id else NO_CLUSTER


def is_foreign_disk(slots: Sequence[Record | Fault], cluster: bytes) -> bool:
    """Return whether the slots name a cluster, and none of them names this one."""
    clusters = {slot.cluster for slot in slots if isinstance(slot, Record)} - {NO_CLUSTER}
    return bool(clusters) and cluster not in clusters


def read_letter(data: bytes, slot: int, header: Header) -> Letter | Fault | None:
    """Decode the poison pill in a slot's mailbox. Return None if the mailbox is empty."""
    envelope = _decode_authenticated(data, KIND_PILL, slot, header)
    if isinstance(envelope, Fault):
        return None if envelope.blank else envelope
    if len(envelope.payload) != _PILL.size:
        return _malformed_fault()
    boot, number, is_power_off, sender_id, wall_ms, cause = _PILL.unpack(envelope.payload)
    text = cause.rstrip(b"\0").decode(errors="replace")
    return Letter(
        boot=boot, number=number, how="off" if is_power_off else "reboot", by=sender_id, wall_ms=wall_ms, cause=text
    )


def _decode_authenticated(data: bytes, kind: int, slot: int, header: Header) -> _Envelope | Fault:
    """Decode a block's envelope, and check that the block belongs to this cluster and this disk and has a valid MAC."""
    envelope = _decode_envelope(data, kind, slot)
    if isinstance(envelope, Fault):
        return envelope
    if envelope.cluster != cluster_digest(header.cluster):
        return Fault(what=say("disk.slot-of-cluster"))
    if envelope.disk != header.disk:
        # The block is from an earlier initialization of this disk.
        return Fault(what=say("disk.slot-of-former"))
    if not _is_signed(data, header.key):
        return Fault(what=say("disk.slot-other-key"))
    if envelope.block_bytes != header.block_bytes:
        return Fault(what=say("disk.other-blocks", block=envelope.block_bytes, of_header=header.block_bytes))
    return envelope


def _decode_envelope(data: bytes, kind: int, slot: int | None) -> _Envelope | Fault:
    """Decode a block's envelope, without checking its owner or its MAC."""
    if len(data) < _CONTENT_BYTES:
        return Fault(what=say("disk.too-small"))
    content = data[:_CONTENT_BYTES]
    if not any(content):
        return Fault(what=say("disk.empty"), blank=True)
    if content[: len(MAGIC)] != MAGIC:
        return Fault(what=say("disk.no-block"))
    if zlib.crc32(content[:-4]) != _CRC.unpack(content[-4:])[0]:
        return Fault(what=say("disk.damaged"), is_damaged=True)
    _, version, block_kind, block_slot, block_bytes, length, _, sequence, disk, cluster = _ENVELOPE.unpack_from(content)
    if version != VERSION:
        return Fault(what=say("disk.other-format", version=version, known=VERSION))
    if block_kind != kind or (slot is not None and block_slot != slot) or length > _MAC_OFFSET - _ENVELOPE.size:
        return _malformed_fault()
    payload = content[_ENVELOPE.size : _ENVELOPE.size + length]
    return _Envelope(block_slot, block_bytes, sequence, disk, cluster, payload)


def _is_signed(data: bytes, key: bytes) -> bool:
    mac = hmac.digest(key, data[:_MAC_OFFSET], "sha256")[:ID_BYTES]
    return hmac.compare_digest(mac, data[_MAC_OFFSET : _MAC_OFFSET + ID_BYTES])


def _malformed_fault() -> Fault:
    return Fault(what=say("disk.malformed"))
