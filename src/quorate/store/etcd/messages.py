"""Pure functions that translate between etcd's JSON messages and the requests and replies of the store.

As in etcd, keys and values are base64, 64-bit numbers are strings, and fields with a zero value are omitted from
responses. A request that etcd would treat differently is refused with status 501. That includes a field that this
store does not implement, unless it has its default value.

Source: api/etcdserverpb/rpc.proto of etcd 3.4, and the JSON mapping of Protocol Buffers.
"""

from __future__ import annotations

import base64
import functools
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import Field, LocalizedText, say
from quorate.model.store import requests
from quorate.model.store.entries import (
    Compare,
    Delete,
    KeyEvent,
    KeyValue,
    Put,
    Transaction,
    TransactionStep,
    is_too_complex,
)
from quorate.model.store.requests import unavailable_message
from quorate.model.words import in_words

from . import transactions

# An error response to an etcd client consists of an HTTP status, a gRPC code and one sentence. Patroni matches etcd's
# own sentences first and the codes otherwise. It retries on code 14.


INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, RESOURCE_EXHAUSTED, FAILED_PRECONDITION, UNIMPLEMENTED, UNAVAILABLE = (
    3,
    5,
    7,
    8,
    9,
    12,
    14,
)

_ERRORS_BY_REFUSAL = {  # the store's refusal code -> (HTTP status, gRPC code, etcd's message)
    "no-lease": (404, NOT_FOUND, "etcdserver: requested lease not found"),
    "no-such-lease-here": (501, UNIMPLEMENTED, ""),
    "too-large": (413, INVALID_ARGUMENT, "etcdserver: request is too large"),
    "too-complex": (400, INVALID_ARGUMENT, "etcdserver: too many operations in txn request"),
}


class EtcdError(Exception):
    """An error response in etcd's format: an HTTP status, a gRPC code and a message."""

    def __init__(self, status: int, code: int, text: str) -> None:
        super().__init__(text)
        self.status, self.code, self.text = status, code, text

    def to_json(self) -> Mapping[str, str | int]:
        return {"error": self.text, "message": self.text, "code": self.code}


def invalid_argument_error(text: str) -> EtcdError:
    return EtcdError(400, INVALID_ARGUMENT, text)


def unimplemented_error(code: str, **fields: Field) -> EtcdError:
    """Return the error for a feature that etcd has and this store does not."""
    return EtcdError(501, UNIMPLEMENTED, in_words(say(f"store.{code}", **fields)))


def permission_error(code: str, **fields: Field) -> EtcdError:
    return EtcdError(403, PERMISSION_DENIED, in_words(say(f"store.{code}", **fields)))


def unavailable_error(reason: LocalizedText) -> EtcdError:
    return EtcdError(503, UNAVAILABLE, in_words(reason))


def error_for_refusal(answer: requests.UnavailableReply | requests.RefusedReply) -> EtcdError:
    """Translate a refusal by the store into an etcd error."""
    if isinstance(answer, requests.UnavailableReply):
        return unavailable_error(unavailable_message(answer))
    status, code, text = _ERRORS_BY_REFUSAL.get(answer.code, (429, RESOURCE_EXHAUSTED, ""))
    return EtcdError(status, code, text or in_words(say(f"store.{answer.code}", node=answer.subject)))


TTL_MIN, TTL_MAX = 2, 9_000_000_000  # seconds, as in etcd
_INT64_LIMIT = 2**63
# etcd's compare target -> (the store's attribute, the JSON field with the operand)
_COMPARE_TARGETS = {
    "VALUE": ("value", "value"),
    "CREATE": ("created", "create_revision"),
    "MOD": ("changed", "mod_revision"),
}
# etcd's optional fields by type, which determines how their default value may be written.
_BOOLEAN_FIELDS = frozenset(
    ("keys_only", "count_only", "prev_kv", "ignore_value", "ignore_lease", "progress_notify", "fragment")
)
_NUMBER_FIELDS = frozenset(
    (
        "ID",
        "limit",
        "revision",
        "watch_id",
        "min_mod_revision",
        "max_mod_revision",
        "min_create_revision",
        "max_create_revision",
    )
)
_ENUM_DEFAULTS = {"sort_order": "NONE", "sort_target": "KEY", "result": "EQUAL"}
# The members of a `oneof`. Such a field replaces the other members even if it has its default value.
_OPERAND_FIELDS = ("version", "create_revision", "mod_revision", "value", "lease")
_OTHER_WATCH_FIELDS = ("cancel_request", "progress_request")
_INTEGER = re.compile(r"[ \t\r\n]*(-?(?:0|[1-9][0-9]{0,18})|null)[ \t\r\n]*")
_BASE64 = re.compile(r"[A-Za-z0-9+/]*={0,2}")
_CAMEL_CASE = re.compile(r"[a-z]+(?:[A-Z][a-z]+){1,2}")

JsonMessage = Mapping[str, Any]


class ResponseHeader(msgspec.Struct, frozen=True):
    """The header of every response.

    `term` is etcd's Raft term. Here it is the generation of the store, which grows whenever its set of in-sync replicas
    changes. Patroni considers a server stale if its term decreases.
    """

    cluster_id: int = msgspec.field(name="cluster")
    member_id: int = msgspec.field(name="member")
    revision: int
    term: int

    def to_json(self) -> dict[str, str]:
        fields = {
            "cluster_id": self.cluster_id,
            "member_id": self.member_id,
            "revision": self.revision,
            "raft_term": self.term,
        }
        return {name: str(value) for name, value in fields.items() if value}


def parse_request(body: bytes) -> JsonMessage:
    """Decode the JSON of a request. Raises EtcdError."""
    try:
        document = decode_json(body.strip() or b"{}")
    except msgspec.DecodeError as error:
        if _begins_with_object(body):  # etcd reads a stream of messages, and repairs text that is not Unicode.
            raise unimplemented_error("no-such-body") from None
        raise invalid_argument_error(f"this is not JSON: {error}") from None
    return {} if document is None else _require_object(document, "the request")


def _begins_with_object(body: bytes) -> bool:
    try:
        return isinstance(json.JSONDecoder().raw_decode(body.decode(errors="replace").lstrip())[0], dict)
    except (ValueError, RecursionError):
        return False


def range_request(fields: JsonMessage) -> requests.ReadRequest:
    _check_fields(fields, "key", "range_end", "serializable")
    is_fresh = not _boolean_field(fields, "serializable")
    return requests.ReadRequest(_key_field(fields), _bytes_field(fields, "range_end"), is_fresh)


def put_request(fields: JsonMessage) -> requests.TransactionRequest:
    return requests.TransactionRequest(Transaction(then=(_parse_put(fields),)))


def delete_request(fields: JsonMessage) -> requests.TransactionRequest:
    return requests.TransactionRequest(Transaction(then=(_parse_delete(fields),)))


def transaction_request(fields: JsonMessage) -> requests.TransactionRequest:
    transaction = _parse_transaction(fields, is_nested=False)
    if transactions.has_too_many_operations(transaction) or is_too_complex(transaction):
        raise error_for_refusal(requests.RefusedReply(code="too-complex"))
    if transactions.has_duplicate_key(transaction):
        raise invalid_argument_error("etcdserver: duplicate key given in txn request")
    if transactions.compares_own_write(transaction):
        raise unimplemented_error("no-such-nested-compare")
    return requests.TransactionRequest(transaction)


def grant_request(fields: JsonMessage) -> requests.GrantLeaseRequest:
    _check_fields(fields, "TTL")  # an id that the client chooses could belong to another client
    seconds = _number_field(fields, "TTL")
    if seconds > TTL_MAX:
        raise EtcdError(400, 11, "etcdserver: too large lease TTL")  # 11 is gRPC's OUT_OF_RANGE.
    return requests.GrantLeaseRequest(1000 * max(TTL_MIN, seconds))


def parse_lease_id(fields: JsonMessage) -> int:
    _check_fields(fields, "ID")
    return _number_field(fields, "ID")


def renew_request(fields: JsonMessage) -> requests.RenewLeaseRequest:
    if not fields:  # To etcd, an empty body is a stream without any request.
        raise unimplemented_error("no-such-body")
    return requests.RenewLeaseRequest(parse_lease_id(fields))


def watch_request(fields: JsonMessage) -> requests.WatchRequest:
    _refuse_fields(fields, _OTHER_WATCH_FIELDS)
    _check_fields(fields, "create_request")
    if fields.get("create_request") is None:
        raise unimplemented_error("no-such-watch")
    create_request = _require_object(fields["create_request"], "create_request")
    _check_fields(create_request, "key", "range_end", "start_revision")
    key, end = _bytes_field(create_request, "key"), _bytes_field(create_request, "range_end")
    start_revision = _number_field(create_request, "start_revision")
    if not key or (end not in (b"", b"\0") and end <= key) or start_revision < 0:
        raise unimplemented_error("no-such-watch")
    return requests.WatchRequest(key, end, start_revision)


def _parse_transaction(fields: JsonMessage, *, is_nested: bool) -> Transaction:
    _check_fields(fields, "compare", "success", "failure")
    compare = tuple(_parse_compare(_require_object(item, "compare")) for item in _list_field(fields, "compare"))
    then, otherwise = (_parse_steps(_list_field(fields, name), is_nested=is_nested) for name in ("success", "failure"))
    return Transaction(compare, then, otherwise)


def _parse_compare(fields: JsonMessage) -> Compare:
    target = fields.get("target", "VERSION")
    if not isinstance(target, str) or target not in _COMPARE_TARGETS or not _has_default(fields, "result"):
        raise unimplemented_error("no-such-compare")
    attribute, name = _COMPARE_TARGETS[target]
    if fields.get(name):
        _refuse_fields(fields, [other for other in _OPERAND_FIELDS if other != name])
    _check_fields(fields, "target", "key", name)
    return Compare(
        _key_field(fields),
        attribute,  # type: ignore[arg-type]
        _bytes_field(fields, name) if attribute == "value" else _number_field(fields, name),
    )


def _parse_steps(operations: Sequence[Any], *, is_nested: bool) -> tuple[TransactionStep, ...]:
    steps: list[TransactionStep] = []
    for operation in operations:
        match _require_object(operation, "an operation"):
            case {"request_put": fields, **others} if not others:
                steps.append(_parse_put(_require_object(fields, "request_put")))
            case {"request_delete_range": fields, **others} if not others:
                steps.append(_parse_delete(_require_object(fields, "request_delete_range")))
            case {"request_txn": fields, **others} if not others and not is_nested:
                steps.append(_parse_transaction(_require_object(fields, "request_txn"), is_nested=True))
            case _:
                raise unimplemented_error("no-such-step")
    return tuple(steps)


def _parse_put(fields: JsonMessage) -> Put:
    _check_fields(fields, "key", "value", "lease")
    return Put(_key_field(fields), _bytes_field(fields, "value"), _number_field(fields, "lease"))


def _parse_delete(fields: JsonMessage) -> Delete:
    _check_fields(fields, "key", "range_end")
    return Delete(_key_field(fields), _bytes_field(fields, "range_end"))


def _check_fields(fields: JsonMessage, *known_fields: str) -> None:
    """Refuse all fields except `known_fields`, unless they have their default value. Raises EtcdError."""
    for name in fields:
        if name not in known_fields and not _has_default(fields, name):
            raise unimplemented_error("no-such-field", field=name[:60])


def _refuse_fields(fields: JsonMessage, names: Sequence[str]) -> None:
    """Refuse these fields whatever their value is. Raises EtcdError."""
    for name in names:
        if name in fields:
            raise unimplemented_error("no-such-field", field=name)


def _has_default(fields: JsonMessage, name: str) -> bool:
    """Return whether a field is absent or has its default value. Raises EtcdError if the value has the wrong type."""
    value = fields.get(name)
    if value is None:
        return True
    if name in _ENUM_DEFAULTS:
        return value == _ENUM_DEFAULTS[name] or (type(value) is int and value == 0)
    if name in _BOOLEAN_FIELDS:
        return not _boolean_field(fields, name)
    if name in _NUMBER_FIELDS or (name in _OPERAND_FIELDS and name != "value"):
        return not _number_field(fields, name)
    if name in ("range_end", "value"):
        return not _bytes_field(fields, name)
    if name == "filters":
        return not _list_field(fields, name)
    return value in (False, "", "0", [], {})  # etcd ignores a field that it does not know.


def _require_object(value: object, name: str) -> JsonMessage:
    """Return the fields of a message. As in etcd, `rangeEnd` is another name for `range_end`, and takes precedence."""
    if value is None:
        raise unimplemented_error("no-such-encoding", field=name)
    if not isinstance(value, dict):
        raise invalid_argument_error(f"{name} is not a JSON object")
    fields: dict[str, Any] = dict(value)
    for camel_name in filter(_CAMEL_CASE.fullmatch, value):
        fields[re.sub("(?=[A-Z])", "_", camel_name).lower()] = fields.pop(camel_name)
    return fields


def _list_field(fields: JsonMessage, name: str) -> Sequence[Any]:
    value = fields.get(name)
    if not isinstance(value, list | None):
        raise invalid_argument_error(f"{name} is not a list")
    return value or []


def _boolean_field(fields: JsonMessage, name: str) -> bool:
    value = fields.get(name)
    if not isinstance(value, bool | None):
        raise invalid_argument_error(f"{name} is not true or false")
    return bool(value)


def _number_field(fields: JsonMessage, name: str) -> int:
    """Return a signed 64-bit number field. A string may contain the same JSON as the field itself."""
    value = fields.get(name)
    if isinstance(value, str) and (match := _INTEGER.fullmatch(value)):
        value = None if match[1] == "null" else int(match[1])
    if value is None:
        return 0
    if type(value) is not int or not -_INT64_LIMIT <= value < _INT64_LIMIT:
        raise invalid_argument_error(f"{name} is not a whole number")
    return value


def _bytes_field(fields: JsonMessage, name: str) -> bytes:
    """Return a field in base64, which may be broken into lines."""
    value = fields.get(name)
    if value is None or value == []:
        return b""
    if isinstance(value, list):  # etcd reads a list of numbers as bytes.
        raise unimplemented_error("no-such-encoding", field=name)
    if isinstance(value, str):
        text = value.replace("\r", "").replace("\n", "")
        if len(text) % 4 == 0 and _BASE64.fullmatch(text):
            return base64.b64decode(text)
    raise invalid_argument_error(f"illegal base64 data in {name}")


def _key_field(fields: JsonMessage) -> bytes:
    if not (key := _bytes_field(fields, "key")):
        raise invalid_argument_error("etcdserver: key is not provided")
    return key


def range_response(header: ResponseHeader, answer: requests.ReadResult) -> JsonMessage:
    rows = [_row_json(key, row) for key, row in answer.rows]
    return {"header": header.to_json(), **({"kvs": rows, "count": str(len(rows))} if rows else {})}


def put_response(header: ResponseHeader, _answer: requests.TransactionDone) -> JsonMessage:
    """Build the response to a put or to the revocation of a lease. It has only a header."""
    return {"header": header.to_json()}


def delete_response(header: ResponseHeader, answer: requests.TransactionDone) -> JsonMessage:
    return {"header": header.to_json(), **_deleted_count_json(answer.steps[0])}


def transaction_response(header: ResponseHeader, answer: requests.TransactionDone) -> JsonMessage:
    old_revision = answer.revision - 1 if _has_changed(answer) else answer.revision
    return _transaction_json(header.to_json(), answer, old_revision, answer.revision)


def lease_response(header: ResponseHeader, answer: requests.LeaseReply) -> JsonMessage:
    """Build the response to the grant or renewal of a lease. Without `TTL`, the lease does not exist."""
    ttl_field = {"TTL": str(answer.ttl_ms // 1000)} if answer.ttl_ms > 0 else {}
    return {"header": header.to_json(), **({"ID": str(answer.lease)} if answer.lease else {}), **ttl_field}


def members_response(header: ResponseHeader, name: str, address: str) -> JsonMessage:
    """Build the member list. It has only this node, because a lease must not move to another node's store."""
    member = {"ID": str(header.member_id), "name": name, "peerURLs": [address], "clientURLs": [address]}
    return {"header": header.to_json(), "members": [member]}


def watch_response(header: ResponseHeader, answer: object) -> JsonMessage:
    """Build the next message of a watch."""
    match answer:
        case requests.WatchEvents():
            return {"header": header.to_json(), "events": _encode_events(answer.events)}
        case requests.WatchEnded():
            header = msgspec.structs.replace(header, revision=0)
            return {"header": header.to_json(), "canceled": True, "compact_revision": str(answer.oldest_revision)}
        case _:
            return {"header": header.to_json(), "created": True}


def _transaction_json(
    header: JsonMessage, answer: requests.TransactionDone, revision: int, new_revision: int
) -> JsonMessage:
    """Build the response to a transaction. Its steps report `revision` until one changes a key, and then `new_revision`."""
    responses: list[JsonMessage] = []
    for step in answer.steps:
        previous_revision, revision = revision, new_revision if _has_changed(step) else revision
        step_header = {"header": {"revision": str(revision)}}
        match step:
            case None:
                responses.append({"response_put": step_header})
            case int():
                responses.append({"response_delete_range": {**step_header, **_deleted_count_json(step)}})
            case _:
                responses.append({"response_txn": _transaction_json({}, step, previous_revision, new_revision)})
    return {
        "header": header,
        **({"succeeded": True} if answer.succeeded else {}),
        **({"responses": responses} if responses else {}),
    }


def _has_changed(step: requests.TransactionDone | int | None) -> bool:
    """Return whether a step of a transaction changed a key. The step's result is None for a put, the number of deleted
    keys for a delete, or the result of a nested transaction.
    """
    return any(map(_has_changed, step.steps)) if isinstance(step, requests.TransactionDone) else step != 0


def _deleted_count_json(step: requests.TransactionDone | int | None) -> JsonMessage:
    return {"deleted": str(step)} if step else {}


def _row_json(key: bytes, row: KeyValue) -> JsonMessage:
    numbers = {"create_revision": row.create_revision, "mod_revision": row.mod_revision, "version": row.version}
    value = {"value": _base64(row.value)} if row.value else {}
    lease = {"lease": str(row.lease)} if row.lease else {}
    return {"key": _base64(key), **{name: str(number) for name, number in numbers.items()}, **value, **lease}


@functools.lru_cache(maxsize=4)
def _encode_events(events: tuple[KeyEvent, ...]) -> msgspec.Raw:
    """Encode events as JSON. Watches of the same keys get the same events in succession, and share the cached result."""
    return msgspec.Raw(msgspec.json.encode([_event_json(event) for event in events]))


def _event_json(event: KeyEvent) -> JsonMessage:
    if event.row is None:
        return {"type": "DELETE", "kv": {"key": _base64(event.key), "mod_revision": str(event.revision)}}
    return {"kv": _row_json(event.key, event.row)}


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode("ascii")
