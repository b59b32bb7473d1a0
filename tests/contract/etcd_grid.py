"""The requests with which the etcd gateway is compared with etcd: small transactions, and every field of every call.

Before each request, `/a` exists with the lease `KNOWN`, `/b` exists without a lease, and `/c` is absent. The runner
replaces `KNOWN` with the ID of a living lease, and `SEEDED` with the revision in which both keys were created.

Source of the fields: api/etcdserverpb/rpc.proto of etcd 3.4.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import product
from typing import Any

from tests.unit.store.alone import coded

Cell = tuple[str, Any]  # the path after /v3/, and the body
KNOWN, SEEDED, UNKNOWN = "@lease", "@revision", "4711"
A, B, C, D = map(coded, ("/a", "/b", "/c", "/d"))


def put(key: str, **fields: Any) -> Any:
    return {"request_put": {"key": key, "value": coded("new"), **fields}}


def delete(key: str, end: str = "") -> Any:
    return {"request_delete_range": {"key": key, "range_end": end}}


def txn(compare: Any = (), success: Any = (), failure: Any = ()) -> Any:
    return {"compare": list(compare), "success": list(success), "failure": list(failure)}


def nested(compare: Any = (), success: Any = (), failure: Any = ()) -> Any:
    return {"request_txn": txn(compare, success, failure)}


def absent(key: str) -> Any:
    return {"key": key, "target": "CREATE", "create_revision": "0"}


TRUE, FALSE = [absent(C)], [absent(B)]
WRITES = [put(A), put(C), delete(A), delete(C), delete(A, C), delete(B, D), delete(D, A)]
VALUES: list[Any] = [
    *(None, False, True, 0, 1, 3, -1, 1.0, 1.5, 2**63 - 1, 2**63, -(2**63), -(2**63) - 1, [], [47, 97], {}, {"a": 1}),
    *("", "0", "1", "-1", "-0", "+1", "01", " 1", "1_0", "1e1", "\u0663", "null", "true", "false", "NONE", "KEY"),
    *(A, C, "L2E", "L2E==", "L2\nE=", "L2F=", "L_8=", "!!", "AA=="),
]
FIELDS = {
    "range": "key range_end limit revision sort_order sort_target serializable keys_only count_only min_mod_revision "
    "max_mod_revision min_create_revision max_create_revision rangeEnd keysOnly sortOrder other",
    "put": "key value lease prev_kv ignore_value ignore_lease prevKv Value",
    "delete": "key range_end prev_kv rangeEnd",
    "compare": "key result target version create_revision mod_revision value lease range_end createRevision",
    "txn": "compare success failure",
    "step": "request_range request_put request_delete_range request_txn requestPut",
    "watch": "key range_end start_revision progress_notify filters prev_kv watch_id fragment startRevision",
}


def _varied(kind: str, base: Any) -> Iterator[Any]:
    for name, value in product(FIELDS[kind].split(), VALUES):
        yield {**base, name: value}


def steps() -> Iterator[Cell]:
    """Yield every pair of writes, each at the top or in either branch of a nested transaction."""
    places = (lambda step: step, lambda step: nested(TRUE, [step]), lambda step: nested([absent(D)], [], [step]))
    yield "kv/txn", txn([], [put(C), delete(A, coded("\0"))])
    for first, second in product(WRITES, repeat=2):
        for place_first, place_second in product(places, repeat=2):
            yield "kv/txn", txn([], [place_first(first), place_second(second)])
        for compare in (TRUE, FALSE):
            yield "kv/txn", txn(compare, [first], [second])
            yield "kv/txn", txn(compare, [], [first, second])
            yield "kv/txn", txn([], [nested(compare, [first], [second])])
            yield "kv/txn", txn([], [nested(compare, [first, second])])


def comparisons() -> Iterator[Cell]:
    """Yield every comparison at the top, and in a nested transaction before and after each write."""
    operands = {
        "CREATE": ("create_revision", ("0", SEEDED)),
        "MOD": ("mod_revision", ("0", SEEDED)),
        "VALUE": ("value", ("", coded("old"), coded("new"))),
        "VERSION": ("version", ("0", "1")),
        "LEASE": ("lease", ("0", KNOWN)),
    }
    for key, (target, (name, values)) in product((A, C), operands.items()):
        for result in ("EQUAL", "GREATER", "LESS", "NOT_EQUAL"):
            yield "kv/txn", txn([{"key": key, "target": target, "result": result}], [put(D)])
        for value in values:
            compare = [{"key": key, "target": target, name: value}]
            for others in ([], TRUE, FALSE):
                yield "kv/txn", txn(compare + others, [put(D)], [delete(B)])
            for write in WRITES:
                inner = nested(compare, [put(D)])
                for success in ([write, inner], [inner, write], [nested([], [write]), inner]):
                    yield "kv/txn", txn([], success)
    yield "kv/txn", txn([], [nested([], [nested()])])
    for name, value in product(("version", "mod_revision", "value", "lease"), (None, "", "0", 0, False)):
        yield "kv/txn", txn([{"key": C, "target": "CREATE", name: value}], [put(D)])


def leases() -> Iterator[Cell]:
    """Yield transactions with a living, an unknown or no lease in each branch, and the calls for leases."""
    branches = [[], *([put(C, lease=lease)] for lease in (KNOWN, UNKNOWN, "0"))]
    for outer, inner, success, failure in product((TRUE, FALSE), (TRUE, FALSE), branches, branches):
        yield "kv/txn", txn(outer, success, failure)
        yield "kv/txn", txn(outer, success, [nested(inner, failure)])
        yield "kv/txn", txn(outer, [nested(inner, success, failure), delete(B)])
    for key, lease in product((A, B, C), (KNOWN, UNKNOWN, "0")):
        yield "kv/put", {"key": key, "lease": lease}
    for call in ("lease/keepalive", "lease/revoke", "lease/timetolive", "kv/lease/revoke", "lease/leases"):
        for value in (*VALUES, KNOWN, UNKNOWN):
            yield call, {"ID": value}
        yield call, {"id": KNOWN}
    for value in (*VALUES, 9_000_000_000, 9_000_000_001):
        yield "lease/grant", {"TTL": value}
        yield "lease/grant", {"TTL": 60, "ID": value}


def fields() -> Iterator[Cell]:
    """Yield each field of the calls for keys with each kind of JSON value."""
    yield from (("kv/range", body) for body in _varied("range", {"key": A, "range_end": D}))
    yield from (("kv/put", body) for body in _varied("put", {"key": A}))
    yield from (("kv/deleterange", body) for body in _varied("delete", {"key": A}))
    yield from (("kv/txn", body) for body in _varied("txn", {}))
    yield from (("kv/txn", txn([], [step])) for step in _varied("step", put(C)))
    for compare in _varied("compare", {"key": A, "target": "CREATE", "create_revision": SEEDED}):
        yield "kv/txn", txn([compare], [put(D)])
    for value in VALUES:
        yield "kv/txn", txn([value])
        yield "kv/txn", txn([], [value])


def sizes() -> Iterator[Cell]:
    """Yield transactions around etcd's limit on operations."""
    for outer, inner in ((128, 0), (129, 0), (1, 127), (1, 128), (64, 64), (64, 65)):
        yield "kv/txn", txn(TRUE * outer, [nested(TRUE * inner)])
        yield "kv/txn", txn([], [nested([], [], [delete(C)] * inner)], [delete(C)] * outer)


def bodies() -> Iterator[Cell]:
    """Yield bodies that are not exactly one JSON object."""
    message = json.dumps({"key": A, "ID": 0}).encode()
    for call in ("kv/range", "kv/put", "kv/deleterange", "kv/txn", "lease/grant", "lease/keepalive", "lease/revoke"):
        for body in (b"", b" ", b"{}", b"null", b"[]", b"1", b"{", b"x", message + b"\n", message * 2, message + b"x"):
            yield call, body


def watches() -> Iterator[Cell]:
    """Yield each field of a watch with each kind of JSON value, and watches that start in the past or the future."""
    for request in _varied("watch", {"key": A, "range_end": D}):
        if not any(request.get(name) in (1, 3, "1", " 1") for name in ("start_revision", "startRevision")):
            yield "watch", {"create_request": request}  # The two servers have different histories.
    for key, end, start in product((A, B, C), ("", A, C, D), ("0", SEEDED, str(2**62))):
        yield "watch", {"create_request": {"key": key, "range_end": end, "start_revision": start}}
    for name, value in product(("create_request", "cancel_request", "progress_request"), (None, {}, 0, "", [])):
        yield "watch", {name: value}
        yield "watch", {"create_request": {"key": A}, name: value}
