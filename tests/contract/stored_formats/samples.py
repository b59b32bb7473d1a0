"""Writes and reads a sample of each stored format. The last release runs it too, to read what this one writes.

To make the fixture of a release, run this in its checkout, with an empty etcd on the loopback interface:

    python -m tests.contract.stored_formats.samples write ETCD_URL > COMMIT.xz
"""

import base64
import json
import lzma
import sys
import tempfile
import urllib.request
import uuid
from contextlib import closing
from pathlib import Path
from unittest import mock

import msgspec

from quorate.arbiter_servers.lock_service.config import EtcdConfig
from quorate.arbiter_servers.lock_service.etcd_store import EtcdStore
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import WriteBatch
from quorate.core.arbitration import disk_format
from quorate.core.manager.saved_facts import SavedFacts

KEY, BOOT, LAST_TOKEN = bytes(range(32)), bytes(range(16)), 2**50
LOCK = {"name": "web", "owner": "n1", "token": 12, "lease_ms": 30_000, "epoch": 3, "lineage": 2}
PLAIN_LOCK = {"name": "backup", "owner": "n2", "token": 13, "lease_ms": 50_000}
HOLDER = {"slot": 1, "boot": BOOT, "epoch": 3, "lineage": 2}
_SLOT_NUMBERS = (
    "node_id sequence wall_ms interval_ms watchdog_ms death_ms sees answered end_ms decided released renewal lease_ms "
    "margin_ms term tried accepted"
)
SLOT = {name: number for number, name in enumerate(_SLOT_NUMBERS.split(), 1)}
SLOT |= {"boot": BOOT, "complete": True, "ending": True, "given_up": False, "holder": HOLDER, "value": HOLDER}
PILL = {"boot": BOOT, "number": 4, "how": "off", "by": 2, "wall_ms": 5, "cause": "lost"}


def _base64(data):
    return base64.b64encode(data).decode()


def _call_etcd(url, method, **fields):
    body = json.dumps({name: _base64(value) for name, value in fields.items()}).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{url}/v3/kv/{method}", body, timeout=30) as response:
        return json.load(response)


class SqliteLocks:
    """A lock store in a directory."""

    def __init__(self, directory):
        self.directory = directory

    def open(self):
        return closing(SqliteStore(self.directory, run_directory=self.directory))

    def dump(self):
        return (self.directory / "locks.sqlite").read_bytes()

    def restore(self, data):
        (self.directory / "locks.sqlite").write_bytes(data)


class EtcdLocks:
    """A lock store under a new prefix in etcd."""

    def __init__(self, directory, url):
        self.directory, self._url, self._prefix = directory, url, f"/{uuid.uuid4()}/".encode()

    def open(self):
        config = EtcdConfig(endpoints=(self._url,), prefix=self._prefix.decode())
        return closing(EtcdStore(config, run_directory=self.directory))

    def dump(self):
        pairs = _call_etcd(self._url, "range", key=self._prefix, range_end=self._prefix + b"~")["kvs"]
        return {
            base64.b64decode(pair["key"]).removeprefix(self._prefix): base64.b64decode(pair["value"]) for pair in pairs
        }

    def restore(self, values):
        for key, value in values.items():
            _call_etcd(self._url, "put", key=self._prefix + key, value=value)


def lock_stores(directory, etcd_url):
    for kind in ("sqlite", "etcd"):
        (directory / kind).mkdir()
    return {"sqlite": SqliteLocks(directory / "sqlite"), "etcd": EtcdLocks(directory / "etcd", etcd_url)}


def write_locks(place):
    batch = {"locks": [LOCK], "plain_locks": [PLAIN_LOCK], "last_token": LAST_TOKEN, "is_settled": True}
    with place.open() as store:
        store.load()
        store.write(msgspec.convert(batch, WriteBatch))
    return place.dump()


def read_locks(place, data):
    """Return the contents of a dumped store, as the service finds them after a boot."""
    place.restore(data)
    with place.open() as store:
        return store.load()


def write_disk(**slot_fields):
    """Return the blocks of a header, a slot and a poison pill."""
    fields = {"disk": BOOT, "key": KEY, "block_bytes": 512, "cluster": "web", "base_term": 9, "nodes": (1, 2)}
    header = msgspec.convert(fields | {"created": 8, "created_at": 8}, disk_format.Header)
    return [
        disk_format.encode_header(header, KEY),
        disk_format.encode_record(msgspec.convert(SLOT | slot_fields, disk_format.Record), 0, header),
        disk_format.encode_letter(msgspec.convert(PILL, disk_format.Letter), 0, header),
    ]


def read_disk(blocks):
    header = disk_format.read_header(blocks[0], "web", [KEY], 1 << 20)
    return disk_format.read_record([blocks[1]], 0, 1, header), disk_format.read_letter(blocks[2], 0, header)


def write_facts():
    """Return the longest restart facts of a simulated node that runs a service and has lost its peer."""
    from tests.campaigns.random_faults.campaign import run_seed

    with mock.patch.object(msgspec.msgpack, "encode", wraps=msgspec.msgpack.encode) as encode:
        for seed in (1, 2):
            run_seed(seed, (2,), ("partition", "power-cut"))
    saved = [msgspec.msgpack.encode(call.args[0]) for call in encode.mock_calls if type(call.args[0]) is SavedFacts]
    return max(
        (data for data in saved if all(map(msgspec.msgpack.decode(data).get, ("absent", "activities")))), key=len
    )


def read_facts(data):
    return msgspec.msgpack.decode(data, type=SavedFacts)


def write_samples(stores):
    return {kind: write_locks(place) for kind, place in stores.items()} | {"disk": write_disk(), "facts": write_facts()}


def read_samples(stores, samples):
    return {kind: read_locks(place, samples[kind]) for kind, place in stores.items()} | {
        "disks": [read_disk(blocks) for blocks in samples["disks"]],
        "facts": read_facts(samples["facts"]),
    }


def main(command, etcd_url):
    with tempfile.TemporaryDirectory() as directory:
        stores = lock_stores(Path(directory), etcd_url)
        if command == "write":
            result = write_samples(stores)
        else:
            result = read_samples(stores, msgspec.msgpack.decode(sys.stdin.buffer.read()))
    sys.stdout.buffer.write(lzma.compress(msgspec.msgpack.encode(result)))


if __name__ == "__main__":
    main(*sys.argv[1:])
