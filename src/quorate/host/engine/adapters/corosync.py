"""ctypes bindings for Corosync's client libraries: closed process groups (CPG), quorum, and the configuration map
(cmap). The engine (quorate's membership and messaging process) uses them when it runs on top of Corosync.

No compiler or headers are needed. The declarations follow the manual pages (cpg_overview(3), quorum_overview(3),
cmap_overview(3)). Nothing blocks while Corosync is alive: each handle provides a descriptor to poll, and `dispatch`
returns the pending callbacks as events of `core/corosync/interface`.
"""

from __future__ import annotations

import ctypes
import sys
from collections.abc import Iterable
from ctypes import CFUNCTYPE, POINTER, byref, c_char, c_char_p, c_int, c_size_t, c_uint, c_uint32, c_uint64, c_void_p
from typing import Any

from quorate.core.corosync.interface import (
    Event,
    GroupMessageReceived,
    MembersChanged,
    QuorumChanged,
    RingId,
    TotemChanged,
)

PACKAGES = "corosync libcpg4 libquorum5 libcmap4"
_CPG, _QUORUM, _CMAP = "libcpg.so.4", "libquorum.so.5", "libcmap.so.4"

OK, TRY_AGAIN, EXIST = 1, 6, 14
_ERROR_TEXTS = {  # cs_error_t of corotypes.h
    2: "the library lost its connection to Corosync", 3: "wrong version", 4: "cannot be set up", 5: "timeout", 6: "try again",
    7: "invalid parameter", 8: "no memory", 9: "bad handle", 10: "busy", 11: "access denied", 12: "does not exist", 13: "name too long",
    14: "exists", 15: "no space", 16: "interrupted", 17: "name not found", 18: "no resources", 19: "not supported", 20: "bad operation",
    21: "operation failed", 22: "message error", 23: "queue full", 24: "queue not available", 25: "bad flags", 26: "too big",
    27: "no sections", 28: "context not found", 30: "too many groups", 100: "security error",
}  # fmt: skip
_DISPATCH_ONE_NONBLOCKING = 4
_MODEL_V1 = 1
_INITIAL_TOTEM_CONF = 1
_TRACK_CURRENT_AND_CHANGES = 3
_CPG_TYPE_AGREED = 2
_NAME_MAX = 128
_INTEGER_BYTES_MAX = 8
_UNUSED_PREFIX = "quorate.unused."


class CorosyncError(Exception):
    """A library call failed. `code` is Corosync's error code."""

    def __init__(self, call: str, code: int) -> None:
        super().__init__(f"{call}: {_ERROR_TEXTS.get(code, f'error {code}')}")
        self.code = code


class CorosyncNotInstalled(Exception):
    """The libraries cannot be loaded. The message says what to install."""


class _Name(ctypes.Structure):
    _fields_ = [("length", c_uint32), ("value", c_char * _NAME_MAX)]


class _Address(ctypes.Structure):
    _fields_ = [("node", c_uint32), ("process", c_uint32), ("reason", c_uint32)]


class _RingId(ctypes.Structure):
    _fields_ = [("node", c_uint32), ("sequence", c_uint64)]


class _IoVector(ctypes.Structure):
    _fields_ = [("base", c_char_p), ("length", c_size_t)]


_Addresses = POINTER(_Address)
_Nodes = POINTER(c_uint32)
_DeliverFn = CFUNCTYPE(None, c_uint64, POINTER(_Name), c_uint32, c_uint32, c_void_p, c_size_t)
_ConfchgFn = CFUNCTYPE(None, c_uint64, POINTER(_Name), _Addresses, c_size_t, _Addresses, c_size_t, _Addresses, c_size_t)
_TotemFn = CFUNCTYPE(None, c_uint64, _RingId, c_uint32, _Nodes)
_QuorumFn = CFUNCTYPE(None, c_uint64, c_uint32, _RingId, c_uint32, _Nodes)
_NodelistFn = CFUNCTYPE(None, c_uint64, _RingId, c_uint32, _Nodes, c_uint32, _Nodes, c_uint32, _Nodes)


class _CpgModel(ctypes.Structure):
    _fields_ = [
        ("model", c_int),
        ("deliver", _DeliverFn),
        ("confchg", _ConfchgFn),
        ("totem", _TotemFn),
        ("flags", c_uint),
    ]


class _QuorumModel(ctypes.Structure):
    _fields_ = [("model", c_int), ("quorum", _QuorumFn), ("nodelist", _NodelistFn)]


def load_library(name: str) -> Any:
    """Load a library of Corosync. Raises CorosyncNotInstalled."""
    try:
        return ctypes.CDLL(name)
    except OSError:
        raise CorosyncNotInstalled(
            f'{name} is not installed, and engine = "corosync" needs it: apt-get install {PACKAGES}, '
            'or use engine = "heartbeat"'
        ) from None


def _check_return_code(call: str, code: int) -> None:
    if code != OK:
        raise CorosyncError(call, code)


class _Handle:
    """A connection to one of Corosync's services."""

    def __init__(self, library: Any, service: str) -> None:
        self._library = library
        self._service = service
        self._handle = c_uint64(0)
        self._is_open = False
        self._events: list[Event] = []

    def _mark_open(self) -> None:
        self._is_open = True

    def fileno(self) -> int:
        descriptor = c_int(-1)
        _check_return_code(
            f"{self._service}_fd_get",
            getattr(self._library, f"{self._service}_fd_get")(self._handle, byref(descriptor)),
        )
        return descriptor.value

    def dispatch(self, limit: int) -> tuple[list[Event], bool]:
        """Dispatch up to `limit` callbacks. Return their events, and whether the queue is now empty. Raises
        CorosyncError if Corosync has exited.
        """
        function = getattr(self._library, f"{self._service}_dispatch")
        is_drained = False
        for _ in range(limit):
            code = function(self._handle, _DISPATCH_ONE_NONBLOCKING)
            if code == TRY_AGAIN:
                is_drained = True
                break
            _check_return_code(f"{self._service}_dispatch", code)
        events, self._events = self._events, []
        return events, is_drained

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            getattr(self._library, f"{self._service}_finalize")(self._handle)


class GroupHandle(_Handle):
    """Membership in one process group. Only one process per node joins, so members are identified by node ID."""

    def __init__(self, name: str) -> None:
        super().__init__(load_library(_CPG), "cpg")
        value = name.encode()
        if len(value) >= _NAME_MAX:
            raise ValueError(f"{name}: a group's name has at most {_NAME_MAX - 1} bytes")
        self._name = _Name(len(value), value)
        self._model = _CpgModel(
            _MODEL_V1,
            _DeliverFn(self._on_deliver),
            _ConfchgFn(self._on_confchg),
            _TotemFn(self._on_totem),
            _INITIAL_TOTEM_CONF,
        )
        self._library.cpg_fd_get.argtypes = [c_uint64, POINTER(c_int)]
        self._library.cpg_dispatch.argtypes = [c_uint64, c_int]
        self._library.cpg_finalize.argtypes = [c_uint64]
        self._library.cpg_join.argtypes = [c_uint64, POINTER(_Name)]
        self._library.cpg_leave.argtypes = [c_uint64, POINTER(_Name)]
        self._library.cpg_mcast_joined.argtypes = [c_uint64, c_int, POINTER(_IoVector), c_uint]
        self._library.cpg_model_initialize.argtypes = [POINTER(c_uint64), c_int, c_void_p, c_void_p]

    def open(self) -> None:
        _check_return_code(
            "cpg_model_initialize",
            self._library.cpg_model_initialize(byref(self._handle), _MODEL_V1, byref(self._model), None),
        )
        self._mark_open()

    def join(self) -> None:
        """Join the process group. Raises CorosyncError.

        The codes TRY_AGAIN and EXIST are transient. They mean that this node's previous engine is still leaving the
        group.
        """
        _check_return_code("cpg_join", self._library.cpg_join(self._handle, byref(self._name)))

    def leave(self) -> None:
        """Leave the group; the other members see this in the agreed order. Errors are ignored, because the handle is
        closed next.
        """
        if self._is_open:
            self._library.cpg_leave(self._handle, byref(self._name))

    def multicast(self, data: bytes) -> bool:
        """Send a message to the group, and return whether Corosync queued it. Raises CorosyncError for any error but
        "try again".
        """
        vector = _IoVector(data, len(data))
        code = self._library.cpg_mcast_joined(self._handle, _CPG_TYPE_AGREED, byref(vector), 1)
        if code == TRY_AGAIN:
            return False
        _check_return_code("cpg_mcast_joined", code)
        return True

    def _on_deliver(self, _handle: int, _name: Any, node: int, _pid: int, data: int, size: int) -> None:
        self._events.append(GroupMessageReceived(node=node, data=ctypes.string_at(data, size) if size else b""))

    def _on_confchg(
        self,
        _handle: int,
        _name: Any,
        members: Any,
        count: int,
        left: Any,
        left_count: int,
        joined: Any,
        joined_count: int,
    ) -> None:
        self._events.append(
            MembersChanged(
                members=_sorted_node_ids(members[index].node for index in range(count)),
                left=_sorted_node_ids(left[index].node for index in range(left_count)),
                joined=_sorted_node_ids(joined[index].node for index in range(joined_count)),
            )
        )

    def _on_totem(self, _handle: int, ring: _RingId, count: int, nodes: Any) -> None:
        self._events.append(
            TotemChanged(ring=_to_ring(ring), nodes=_sorted_node_ids(nodes[index] for index in range(count)))
        )


class QuorumHandle(_Handle):
    """Tracks whether votequorum considers the current ring quorate."""

    def __init__(self) -> None:
        super().__init__(load_library(_QUORUM), "quorum")
        self._model = _QuorumModel(_MODEL_V1, _QuorumFn(self._on_quorum), _NodelistFn(self._on_nodelist))
        self._library.quorum_fd_get.argtypes = [c_uint64, POINTER(c_int)]
        self._library.quorum_dispatch.argtypes = [c_uint64, c_int]
        self._library.quorum_finalize.argtypes = [c_uint64]
        self._library.quorum_trackstart.argtypes = [c_uint64, c_uint]
        self._library.quorum_model_initialize.argtypes = [
            POINTER(c_uint64),
            c_int,
            c_void_p,
            POINTER(c_uint32),
            c_void_p,
        ]

    def open(self) -> None:
        quorum_type = c_uint32(0)
        _check_return_code(
            "quorum_model_initialize",
            self._library.quorum_model_initialize(
                byref(self._handle), _MODEL_V1, byref(self._model), byref(quorum_type), None
            ),
        )
        self._mark_open()
        _check_return_code(
            "quorum_trackstart", self._library.quorum_trackstart(self._handle, _TRACK_CURRENT_AND_CHANGES)
        )

    def _on_quorum(self, _handle: int, quorate: int, ring: _RingId, count: int, nodes: Any) -> None:
        members = _sorted_node_ids(nodes[index] for index in range(count))
        self._events.append(QuorumChanged(ring=_to_ring(ring), nodes=members, quorate=bool(quorate)))

    def _on_nodelist(self, *_: Any) -> None:
        """Ignore the callback. The quorum callback also comes for every ring, with the same data and more."""


class MapHandle:
    """Accesses Corosync's configuration or statistics by key. Calls return immediately while Corosync runs."""

    def __init__(self, statistics: bool = False) -> None:
        library = load_library(_CMAP)
        library.cmap_initialize_map.argtypes = [POINTER(c_uint64), c_int]
        library.cmap_finalize.argtypes = [c_uint64]
        library.cmap_iter_init.argtypes = [c_uint64, c_char_p, POINTER(c_uint64)]
        library.cmap_iter_next.argtypes = [c_uint64, c_uint64, c_char_p, POINTER(c_size_t), POINTER(c_int)]
        library.cmap_iter_finalize.argtypes = [c_uint64, c_uint64]
        library.cmap_get.argtypes = [c_uint64, c_char_p, c_void_p, POINTER(c_size_t), POINTER(c_int)]
        library.cmap_set_uint8.argtypes = [c_uint64, c_char_p, ctypes.c_uint8]
        self._library = library
        self._handle = c_uint64(0)
        _check_return_code("cmap_initialize", library.cmap_initialize_map(byref(self._handle), int(statistics)))

    def read(self, prefix: str) -> dict[str, int | float | str]:
        """Return all values whose keys start with `prefix`. Raises CorosyncError."""
        values: dict[str, int | float | str] = {}
        iterator = c_uint64(0)
        library = self._library
        _check_return_code("cmap_iter_init", library.cmap_iter_init(self._handle, prefix.encode(), byref(iterator)))
        try:
            name = ctypes.create_string_buffer(256)
            size, kind = c_size_t(0), c_int(0)
            while library.cmap_iter_next(self._handle, iterator, name, byref(size), byref(kind)) == OK:
                key = name.value
                value = self._read_value(key, size.value)
                if value is not None:
                    values[key.decode(errors="replace")] = value
        finally:
            library.cmap_iter_finalize(self._handle, iterator)
        return values

    def get_integers(self, keys: Iterable[str]) -> dict[str, int]:
        """Return the values of those of the keys that exist and hold an integer. Raises CorosyncError.

        This takes one request for each key, whereas `read` takes two for each key that has the prefix.
        """
        self.read(_UNUSED_PREFIX)  # Unlike a failed read of one key, this fails only if Corosync itself does.
        values = {key: self._read_value(key.encode(), _INTEGER_BYTES_MAX) for key in keys}
        return {key: value for key, value in values.items() if isinstance(value, int)}

    def set_flag(self, key: str) -> None:
        """Set a key to the 8-bit value 1. Raises CorosyncError."""
        _check_return_code("cmap_set_uint8", self._library.cmap_set_uint8(self._handle, key.encode(), 1))

    def _read_value(self, key: bytes, size: int) -> int | float | str | None:
        buffer = ctypes.create_string_buffer(max(size, _INTEGER_BYTES_MAX) + 1)
        length, actual_kind = c_size_t(len(buffer)), c_int(0)
        code = self._library.cmap_get(self._handle, key, buffer, byref(length), byref(actual_kind))
        if code != OK:
            return None  # the key does not exist, or was deleted after it was listed
        raw, kind = buffer.raw[: length.value], actual_kind.value
        if 1 <= kind <= 8:  # int8, uint8, ... int64, uint64
            return int.from_bytes(raw, sys.byteorder, signed=kind % 2 == 1)
        if kind in (9, 10):
            return float((ctypes.c_float if kind == 9 else ctypes.c_double).from_buffer_copy(raw).value)
        if kind == 11:
            return raw.rstrip(b"\0").decode(errors="replace")
        return None

    def close(self) -> None:
        self._library.cmap_finalize(self._handle)


def _to_ring(ring: _RingId) -> RingId:
    return RingId(sequence=int(ring.sequence), node=int(ring.node))


def _sorted_node_ids(nodes: Any) -> tuple[int, ...]:
    return tuple(sorted({int(node) for node in nodes}))
