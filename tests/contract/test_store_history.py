"""Test the store on two complete nodes.

The history of eight clients must be linearizable under kills, freezes and clock steps, and a name that both nodes claim
at once must get one owner.
"""

from __future__ import annotations

import asyncio
import os
import random
import shutil
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.base import frames
from quorate.host import clock
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model.messages import protocol
from quorate.model.store import requests as rq
from quorate.model.store.entries import Compare, Delete, Put, Transaction
from tests.waiting import PATIENCE_SECONDS, until

from .lock_history import Call, first_impossible
from .real_engines import RealCluster, RealNode

KEYS = (b"web", b"db")
FOR_EVER_MS = 10**9
TABLES = '\n[quorum]\ntwo_node = true\n[store]\nnodes = ["n1", "n2"]\n'
BOOT_STEPS = (86_400, 3, 1_000_000)  # seconds by which the clock of a new boot is ahead


class StoreNode:
    """A node with all its processes. `boot` increases with each start."""

    def __init__(self, node: RealNode) -> None:
        self.node, self.boot = node, 0
        self.name = f"n{node.number}"
        self.run = node.directory / "run"
        self.process: subprocess.Popen[bytes] | None = None
        node.config.write_text('self_fence_command = ["/bin/true"]\n' + node.config.read_text() + TABLES)

    def start(self, ahead: int = 0) -> None:
        self.boot += 1
        environment = {key: value for key, value in os.environ.items() if key != "QUORATE_RUN"}
        environment["QUORATE_BOOT_ID"] = f"boot-{self.name}-{self.boot}-{os.getpid()}"
        shutil.rmtree(self.run, ignore_errors=True)  # a boot clears it
        time_namespace = (
            ["unshare", "--time", "--boottime", str(ahead), "--fork", "--kill-child"] if ahead and may_step() else []
        )
        command = [*time_namespace, sys.executable, "-m", "quorate.cli.main", "run", "--config", str(self.node.config)]
        with open(self.node.directory / "stderr", "ab") as errors:
            self.process = subprocess.Popen(command, stderr=errors, env=environment, start_new_session=True)

    def processes(self) -> dict[int, str]:
        """Return the names of the node's processes by PID. They are found by their session."""
        assert self.process is not None
        names = {}
        for entry in Path("/proc").iterdir():
            if entry.name.isdecimal():
                try:
                    name, _, state = (entry / "stat").read_text().partition("(")[2].rpartition(")")
                    if os.getsid(int(entry.name)) == self.process.pid and state.split()[0] != "Z":
                        names[int(entry.name)] = name
                except (ProcessLookupError, FileNotFoundError):
                    continue
        return names

    def cut_power(self) -> None:
        """Kill all of the node's processes."""
        if self.process is not None:
            while left := self.processes():
                for process in left:
                    with_no_error(process, signal.SIGKILL)
                self.process.poll()
            self.process.wait()
            self.process = None

    def hit_store(self, number: signal.Signals) -> None:
        for process, name in self.processes().items():
            if name == "quorate-store":
                with_no_error(process, number)

    def ask(self, request: protocol.Request) -> protocol.Answer | None:
        try:
            return ask(self.run / "manager.sock", request, 20)
        except NotRunning:
            return None


def with_no_error(process: int, number: signal.Signals) -> None:
    try:
        os.kill(process, number)
    except ProcessLookupError:
        pass  # it has just exited


def may_step() -> bool:
    """Return whether this machine can give a process another boot clock with a time namespace."""
    probe = ["unshare", "--time", "--boottime", "60", "--fork", "true"]
    return (
        shutil.which("unshare") is not None and subprocess.run(probe, capture_output=True, check=False).returncode == 0
    )


class Talk:
    """A connection to a node's store, with one request at a time."""

    def __init__(self, node: StoreNode) -> None:
        self._path = node.run / rq.SOCKET_NAME
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def ask(self, request: object) -> object:
        """Send a request and return the answer. Raises OSError or EOFError if the answer is lost."""
        try:
            if self._streams is None:
                self._streams = await asyncio.open_unix_connection(str(self._path))
            reader, writer = self._streams
            writer.write(frames.frame(rq.encode(rq.NumberedRequest(1, request))))  # type: ignore[arg-type]
            async with asyncio.timeout(8):
                return rq.decode_reply(await frames.read(reader, rq.FRAME_BYTES_MAX)).reply
        except (OSError, EOFError):
            self.close()
            raise

    def close(self) -> None:
        if self._streams is not None:
            self._streams[1].close()
            self._streams = None


class Client:
    """Acquires free keys, releases them, and reads their holders. Like an external program, it survives its node."""

    def __init__(self, name: str, node: StoreNode, seed: int) -> None:
        self.name, self._talk, self._luck = name, Talk(node), random.Random(f"{seed}/{name}")
        self._tokens = dict.fromkeys(KEYS, 0)
        self.calls: dict[bytes, list[Call]] = {key: [] for key in KEYS}

    async def work(self, over: asyncio.Event) -> None:
        while not over.is_set():
            await asyncio.sleep(self._luck.choice((0.0, 0.02, 0.1, 0.4)))
            key = self._luck.choice(KEYS)
            if self._tokens[key]:
                await (self._give_back(key) if self._luck.random() < 0.6 else self._look(key))
            else:
                await (self._take(key) if self._luck.random() < 0.7 else self._look(key))
        self._talk.close()

    async def _ask(self, key: bytes, operation: str, request: object) -> tuple[object, int]:
        """Return the answer and the time of the call. The answer is None if it was lost or the store was
        unavailable.
        """
        called = clock.now()
        try:
            answer = await self._talk.ask(request)
        except (OSError, EOFError):
            answer = rq.UnavailableReply("lost", may_take_effect=True)
            await asyncio.sleep(0.05)
        if isinstance(answer, rq.UnavailableReply):
            if answer.may_take_effect and operation != "look":
                self._note(key, operation, called, "none", token=self._tokens[key])
                self._tokens[key] = 0  # a later read will show who holds it
            return None, called
        return answer, called

    def _note(self, key: bytes, operation: str, called: int, outcome: str, **fields: int | str) -> None:
        call = Call(
            client=self.name,
            operation=operation,
            called=called,
            returned=clock.now(),
            outcome=outcome,
            ttl_ms=FOR_EVER_MS,
            **fields,  # type: ignore[arg-type]
        )
        self.calls[key].append(call)

    async def _take(self, key: bytes) -> None:
        transaction = Transaction((Compare(key, "created", 0),), (Put(key, self.name.encode()),))
        answer, called = await self._ask(key, "acquire", rq.TransactionRequest(transaction))
        if isinstance(answer, rq.TransactionDone) and answer.succeeded:
            self._tokens[key] = answer.revision
            self._note(key, "acquire", called, "granted", told=answer.revision)

    async def _give_back(self, key: bytes) -> None:
        token = self._tokens[key]
        answer, called = await self._ask(
            key, "release", rq.TransactionRequest(Transaction((Compare(key, "created", token),), (Delete(key),)))
        )
        if isinstance(answer, rq.TransactionDone):
            self._tokens[key] = 0
            self._note(key, "release", called, "released" if answer.succeeded else "lost", token=token)

    async def _look(self, key: bytes) -> None:
        answer, called = await self._ask(key, "look", rq.ReadRequest(key))
        if not isinstance(answer, rq.ReadResult):
            return
        if not answer.rows:
            self._tokens[key] = 0
            self._note(key, "acquire", called, "free")
            return
        row = answer.rows[0][1]
        if row.value == self.name.encode():
            self._tokens[key] = row.create_revision
            self._note(key, "renew", called, "granted", token=row.create_revision, told=row.create_revision)
        else:
            self._note(key, "acquire", called, "held", told=row.create_revision, holder=row.value.decode())


async def is_open(node: StoreNode) -> bool:
    talk = Talk(node)
    try:
        state = await talk.ask(rq.StoreStateRequest())
    except (OSError, EOFError):
        return False
    finally:
        talk.close()
    return isinstance(state, rq.StoreState) and not state.why


async def wait_open(nodes: list[StoreNode]) -> None:
    for node in nodes:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not await is_open(node):
                assert node.process is not None and node.process.poll() is None, node.node.said()[-3000:]
                await asyncio.sleep(0.2)


async def lose_power(nodes: list[StoreNode], victim: StoreNode, ahead: int) -> None:
    """Power the victim off, confirm its fencing, let the other node continue alone, and reboot it with a
    stepped clock.
    """
    other = next(node for node in nodes if node is not victim)
    await asyncio.to_thread(victim.cut_power)

    def is_lost() -> bool:
        reply = other.ask(protocol.StatusQuery(serial=1, cib=False))
        return isinstance(reply, protocol.StatusReply) and any(
            member.name == victim.name and member.presence == "lost" for member in reply.nodes
        )

    await asyncio.to_thread(until, is_lost, other.node.said, pause=0.2)
    confirmed = protocol.ConfirmFencingRequest(
        serial=2, user="", request=f"{victim.name}-{victim.boot}", target=victim.name, forced=True
    )
    await asyncio.to_thread(other.ask, confirmed)
    await wait_open([other])
    victim.start(ahead)


async def trouble(nodes: list[StoreNode], rounds: int, luck: random.Random) -> None:
    for number in range(rounds):
        await asyncio.sleep(luck.uniform(0.5, 2.0))
        luck.choice(nodes).hit_store(signal.SIGKILL)
        await wait_open(nodes)
        frozen = luck.choice(nodes)
        frozen.hit_store(signal.SIGSTOP)
        await asyncio.sleep(luck.uniform(0.3, 2.5))
        frozen.hit_store(signal.SIGCONT)
        await wait_open(nodes)
        await lose_power(nodes, luck.choice(nodes), BOOT_STEPS[number % len(BOOT_STEPS)])
        await wait_open(nodes)


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[list[StoreNode]]:
    pair = [StoreNode(node) for node in RealCluster(tmp_path, 2, token_ms=1000, stall_ms=10_000).nodes]
    for node in pair:
        node.start()
    yield pair
    for node in pair:
        node.cut_power()


def examine(pair: list[StoreNode], rounds: int, seed: int, least: int = 0) -> int:
    """Inject faults, check the history, and return the number of calls.

    Rounds are short on a fast machine, so they are repeated until there are `least` calls.
    """

    async def scenario() -> list[Client]:
        await wait_open(pair)
        clients = [Client(f"c{number}", pair[number % 2], seed) for number in range(8)]
        over = asyncio.Event()
        tasks = [asyncio.create_task(client.work(over)) for client in clients]
        rng = random.Random(seed)
        await trouble(pair, rounds, rng)
        while sum(len(calls) for client in clients for calls in client.calls.values()) < least:
            await trouble(pair, rounds, rng)
        await asyncio.sleep(1)
        over.set()
        await asyncio.gather(*tasks)
        return clients

    clients = asyncio.run(scenario())
    count = 0
    for key in KEYS:
        calls = [call for client in clients for call in client.calls[key]]
        count += len(calls)
        assert {"granted", "released", "held"} <= {call.outcome for call in calls}, "the history shows nothing"
        impossible = first_impossible(calls)
        assert impossible is None, impossible
        corrupted = [
            msgspec.structs.replace(call, told=call.told - 1) if call.outcome == "held" else call for call in calls
        ]
        assert first_impossible(corrupted) is not None, "the checker is blind"
    return count


def test_the_history_of_eight_clients_is_linearizable(pair: list[StoreNode]) -> None:
    examine(pair, rounds=1, seed=1)


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 6))
def test_long_histories_are_linearizable(pair: list[StoreNode], seed: int) -> None:
    count = examine(pair, rounds=5, seed=seed, least=600)
    print(
        f"seed {seed}: {count} calls are linearizable; the clocks of new boots were {'' if may_step() else 'not '}stepped"
    )


async def claimed(node: StoreNode, names: list[str]) -> dict[str, str]:
    """Claim all names from forty concurrent clients, and return the owner that this node reports for each."""
    owners: dict[str, str] = {}
    left = iter(names)

    async def program() -> None:
        talk = Talk(node)
        for name in left:
            async with asyncio.timeout(PATIENCE_SECONDS):
                while not isinstance(answer := await talk.ask(rq.ClaimRequest(name)), rq.ClaimStatus):
                    assert isinstance(answer, rq.UnavailableReply), answer  # too many at once
                    await asyncio.sleep(0.1)
            owners[name] = answer.node
        talk.close()

    await asyncio.gather(*(program() for _ in range(40)))
    return owners


def race(pair: list[StoreNode], count: int) -> None:
    async def scenario() -> None:
        await wait_open(pair)
        for batch in range(20):  # A node that is delayed for a moment loses a whole batch.
            names = [f"name-{batch}-{number}" for number in range(count)]
            one, other = await asyncio.gather(*(claimed(node, names) for node in pair))
            assert one == other and len(one) == count
            if len({*one.values()}) > 1:
                break
        assert {*one.values()} == {"n1", "n2"}, "one node has them all: this was no race"
        print(f"{count} names, each asked for by both nodes: {dict(Counter(one.values()))}")

    asyncio.run(scenario())


def test_a_name_that_both_nodes_ask_for_at_once_has_one_owner(pair: list[StoreNode]) -> None:
    race(pair, 200)


@pytest.mark.soak
def test_ten_thousand_names_have_one_owner_each(pair: list[StoreNode]) -> None:
    race(pair, 10_000)
