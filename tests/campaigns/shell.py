"""Runs the real crm shell and other commands against a node of a simulated cluster.

While a command waits for its reply, virtual time advances and the cluster keeps running.
"""

from __future__ import annotations

import io

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import SimulatedCluster
from quorate.tools.client import REPLY_TIMEOUT_SECONDS, AnswerT
from quorate.tools.explain import command as explain
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import crm as shell
from quorate.tools.pacemaker_commands import crm_ticket


def _run_explain(call: Invocation) -> int:
    """Run `quorate explain RESOURCE --json`."""
    (resource,) = call.args
    call.print(
        explain.format_explanation(
            explain.read_cib_from_file_or_cluster(call, None),
            call.now(),
            resource,
            None,
            True,
            explain.query_wait_reasons(call, None),
        )
    )
    return 0


PROGRAMS = {"crm": shell.main, "crm_ticket": crm_ticket.main, "explain": _run_explain}


class SimulatedConnection:
    """A connection to the manager (the main cluster daemon) of one simulated node. If the manager exits, the pending
    request fails.
    """

    def __init__(self, cluster: SimulatedCluster, node: str) -> None:
        self.client = "crm"
        self.user = "root"
        self._cluster = cluster
        self._node = node

    def new_key(self) -> str:
        return self._cluster.new_request("crm")[1]

    def next_serial(self) -> int:
        return self._cluster.new_request("crm")[0]

    def ask(
        self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> AnswerT:
        replies: list[protocol.Answer] = []
        world, process = self._cluster.world, self._cluster.nodes[self._node].manager_process
        # `process.run_id` changes when the manager restarts
        deadline, incarnation = world.now + int(timeout * SECOND), process.run_id
        self._cluster.ask(self._node, request, replies.append)
        while not replies:
            if process.run_id != incarnation or not process.is_alive:
                raise CommandFailed(Exit.DISCONNECT, f"The connection to the cluster on {self._node} was lost")
            if world.now > deadline or not world.step(deadline + 1):
                raise CommandFailed(Exit.TIMEOUT, "The cluster did not answer in time")
        if not isinstance(replies[0], answer):
            raise CommandFailed(Exit.PROTOCOL, f"{type(replies[0]).__name__} is not a valid reply to this request")
        return replies[0]

    def change(
        self, request: protocol.Request, request_key: str, *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> protocol.Reply:
        return self.ask(request, protocol.Reply, timeout=timeout)

    def close(self) -> None:
        pass


def run_crm(
    cluster: SimulatedCluster, node: str, text: str, program: str = "crm", *, stops_before_removal: bool = False
) -> tuple[int, str]:
    """Run `crm TEXT`, or another of PROGRAMS, as if it were typed on `node`. Return its exit code and all of its
    output.
    """
    output = io.StringIO()
    wall_seconds = float(cluster.nodes[node].wall_time)
    call = Invocation(
        name=program,
        args=text.split(),
        out=output,
        err=output,
        user="root",
        wall_clock=lambda: wall_seconds,
        pause=lambda seconds: cluster.world.run_until(cluster.world.now + int(seconds * SECOND)),
        manager_transport=SimulatedConnection(cluster, node),
        may_run_agents=False,
        stops_before_removal=stops_before_removal,
    )
    try:
        return PROGRAMS[program](call), output.getvalue()
    except CommandFailed as failure:
        return failure.code, failure.message
