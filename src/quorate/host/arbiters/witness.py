"""Arbiter driver for the witness (`quorate-witness`), a service on a third machine that helps to decide whether a
partition may run resources.

The node reports its state to the witness continuously. It also asks the witness for the grant, a lease that lets the
node's partition run resources. The reported state comes from the manager, so a node whose manager hangs reports
nothing. For the options, see `model/arbiters.KIND_OPTIONS`.

A response is trusted only if it is complete and matches the request (`Question`). Anything else gives the verdict
`SILENT` (no answer) with the cause.

Two things are called a token here. The one from `token_file` authenticates this node. The one in questions and answers
is the number of a grant (a fencing token). `epoch` and `lineage` together identify the version of the configuration, so
that the witness can refuse a node whose configuration is outdated.
"""

from __future__ import annotations

import asyncio
import contextlib

import msgspec
from lxml import etree

from quorate.base.shortages import TryAgain
from quorate.host.arbiters import Surroundings, tls
from quorate.host.arbiters.http import HttpAnswer, HttpClient, HttpError
from quorate.host.arbiters.http_questions import ask_within_timeout, check_option_names, silent_answer
from quorate.host.arbiters.lock import decode_lock_answer, error_message, read_token, verdict_of
from quorate.host.engine.carrier import fault_of
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.sockets.manager_client import ask_async
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Operation, Question, Verdict
from quorate.model.messages import protocol

REPORT_MS_DEFAULT = 1_000
_OPTIONS = ("url", "server_ca", "token_file", "insecure", "report_ms")
_REPORTS_PER_RECOUNT = 3  # the active resources are recounted once in this many reports
_LEAVING_SECONDS = 1.0  # the timeout for the final report, which says that this node is leaving
_ACTIVE_CODES = frozenset({"0", "8", "190", "191"})  # OCF exit codes of an active resource


class NodeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The state that a node reports to the witness, apart from its name and boot ID."""

    members: tuple[str, ...]
    active_resources: int = 0  # the number of active resources
    faulty_links: int = 0


class Driver:
    def __init__(self, arbiter: Arbiter, local_node: Surroundings) -> None:
        options = arbiter.options
        check_option_names(arbiter, _OPTIONS)
        if not options["url"].startswith("https://") and options.get("insecure") != "true":
            raise ValueError(
                f"arbiter {arbiter.name}: {options['url']} is not https: the token could be read in transit; "
                'set insecure = "true" to accept that'
            )
        try:
            self._context = tls.client_context(options.get("server_ca", ""))
            self._client = HttpClient(options["url"], self._context)
            self._token = read_token(options["token_file"])
        except (ValueError, tls.TlsError) as error:
            raise ValueError(f"arbiter {arbiter.name}: {error}") from None
        self._arbiter = arbiter
        self._local_node = local_node
        self._report_interval_s = int(options.get("report_ms", str(REPORT_MS_DEFAULT))) / 1000
        self._path = f"/v1/clusters/{local_node.cluster}"
        self._facts_source = ManagerFactsSource(local_node)
        self._highest_grant_number = 0
        self._report_task: asyncio.Task[None] | None = None
        self.start_reporting()

    def start_reporting(self) -> None:
        """Start the periodic state reports, if an event loop is running."""
        with contextlib.suppress(RuntimeError):
            self._report_task = asyncio.get_running_loop().create_task(self._report_periodically())

    async def ask(self, question: Question) -> ArbiterAnswer:
        return await ask_within_timeout(self._exchange, question, self._arbiter, self._client.origin, self._context)

    async def _exchange(self, question: Question) -> ArbiterAnswer:
        response = await self._post("grant", _request_body(question))
        return self._interpret_response(question, response)

    async def close(self) -> None:
        """Stop reporting, and notify the witness that this node is leaving, so that it is not considered lost."""
        if self._report_task is not None:
            self._report_task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._report_task
            self._report_task = None
            with contextlib.suppress(TimeoutError, OSError, UnicodeError, HttpError):
                async with asyncio.timeout(_LEAVING_SECONDS):
                    await self._send_state(NodeFacts(members=(self._local_node.node,)), leaving=True)
        self._client.close()

    async def _report_periodically(self) -> None:
        while True:
            with contextlib.suppress(TimeoutError, OSError, UnicodeError, HttpError, ValueError):
                async with asyncio.timeout(self._arbiter.timeout_ms / 1000):
                    facts = await self._facts_source.query()
                    if facts is not None:
                        await self._send_state(facts)
            await asyncio.sleep(self._report_interval_s)

    async def _send_state(self, facts: NodeFacts, *, leaving: bool = False) -> None:
        state = {
            "boot_id": self._local_node.boot_id,
            "members": facts.members,
            "serves": facts.active_resources,
            "faulty_links": facts.faulty_links,
            "leaving": leaving,
        }
        await self._post("state", msgspec.json.encode(state))

    async def _post(self, endpoint: str, body: bytes) -> HttpAnswer:
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": "application/json"}
        response = await self._client.ask("POST", f"{self._path}/{endpoint}", headers, body)
        if response.status == 401:
            with contextlib.suppress(ValueError, TryAgain):
                # the file may have changed since it was read
                self._token = read_in_thread(read_token, self._arbiter.options["token_file"])
        return response

    def _interpret_response(self, question: Question, response: HttpAnswer) -> ArbiterAnswer:
        origin = self._client.origin
        if response.status not in (200, 409):
            return silent_answer(question, f"{origin}: {response.status}: {error_message(response.body)}")
        try:
            lock_answer = decode_lock_answer(response.body)
        except msgspec.DecodeError:
            return silent_answer(question, f"{origin}: the response is not from a witness")
        verdict = verdict_of(lock_answer, question)
        if verdict is None or lock_answer.lock != self._local_node.cluster:
            return silent_answer(question, f"{origin}: its answer ({lock_answer.outcome!r}) does not match the request")
        if verdict is Verdict.GRANTED and lock_answer.token < self._highest_grant_number:
            return silent_answer(
                question,
                f"{origin}: its token has gone back from {self._highest_grant_number} to {lock_answer.token}: it has lost its store, "
                "or two witnesses answer there; it is not trusted",
            )
        self._highest_grant_number = max(self._highest_grant_number, lock_answer.token)
        return ArbiterAnswer(
            arbiter=question.arbiter,
            key=question.key,
            verdict=verdict,
            token=lock_answer.token,
            holder=lock_answer.owner,
            epoch=lock_answer.epoch,
            lineage=lock_answer.lineage,
            detail=lock_answer.message[:200],
        )


class ManagerFactsSource:
    """Collects `NodeFacts` from the local manager's socket."""

    def __init__(self, local_node: Surroundings) -> None:
        self._socket = local_node.run_dir / "manager.sock"
        self._node = local_node.node
        self._addresses = local_node.addresses
        self._active_resources = 0
        self._query_count = 0

    async def query(self) -> NodeFacts | None:
        """Ask the manager for the facts about this node. Return None if it sends no status. Raises OSError, ValueError."""
        status = await ask_async(self._socket, protocol.StatusQuery(serial=1, cib=False))
        if not isinstance(status, protocol.StatusReply):
            return None
        if self._query_count % _REPORTS_PER_RECOUNT == 0:
            xpath = f"//node_state[@uname='{self._node}']"
            reply = await ask_async(self._socket, protocol.CibQuery(serial=1, xpath=xpath))
            if isinstance(reply, protocol.Reply):
                self._active_resources = (
                    count_active_resources(reply.data) if reply.rc == 0 and isinstance(reply.data, bytes) else 0
                )
        self._query_count += 1
        members = tuple(node.name for node in status.nodes if node.in_view)
        return NodeFacts(
            members=members if self._node in members else (self._node, *members),
            active_resources=self._active_resources,
            faulty_links=await asyncio.to_thread(lambda: sum(bool(fault_of(address)) for address in self._addresses)),
        )


def count_active_resources(node_state: bytes) -> int:
    """Count the resources in a `node_state` element that are active according to their latest operation.

    Fence devices are not counted. Raises ValueError.
    """
    try:
        root = etree.fromstring(node_state, etree.XMLParser(resolve_entities=False, no_network=True))
    except etree.XMLSyntaxError as error:
        raise ValueError(str(error)) from None
    count = 0
    for resource in root.iter("lrm_resource"):
        if resource.get("class") == "stonith":
            continue
        last_operation = max(resource.iter("lrm_rsc_op"), key=_call_id, default=None)
        if last_operation is not None and last_operation.get("operation") not in ("stop", "migrate_to"):
            count += last_operation.get("rc-code", "") in _ACTIVE_CODES
    return count


def _call_id(record: etree._Element) -> int:
    text = record.get("call-id", "-1")
    return int(text) if text.isdecimal() and len(text) < 20 else -1


def _request_body(question: Question) -> bytes:
    wants_lease = question.operation in (Operation.ACQUIRE, Operation.RENEW)
    return msgspec.json.encode(
        {
            "operation": question.operation.value,
            "members": question.members,
            "ttl_ms": question.lease_ms if wants_lease else 0,
            "token": question.token,
            "epoch": question.epoch,
            "lineage": question.lineage,
        }
    )
