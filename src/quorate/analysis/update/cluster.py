"""The connection through which the `quorate update` commands query and change the running cluster.

A *run* is one rolling update of all nodes, and a *turn* is one node's part of it. The *updater* is the process on each
node that installs the packages.
"""

from __future__ import annotations

import os
import sys
import time
from typing import Literal

from quorate.base.locations import config_path
from quorate.model.cib import Cib, CibError
from quorate.model.messages import protocol
from quorate.model.settings import Settings, SettingsError
from quorate.model.update import (
    CHANGE_ID_PREFIX,
    RESULT_ATTRIBUTE,
    NodeUpdateTurn,
    OrderResult,
    UpdateOptions,
    Updates,
    parse_order_result,
)
from quorate.tools.client import Connection, new_request_id, run_dir
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import invocation_from_process
from quorate.tools.node.node_files import read_settings

ATTEMPTS_MAX = 5  # attempts for a request that conflicts with a concurrent step of the run
_RETRY_SECONDS = 0.3


class UpdateClient:
    """A client of the running cluster for `quorate update`. Every method raises CommandFailed."""

    def __init__(self) -> None:
        self.environ = dict(invocation_from_process("quorate", sys.argv[1:]).environ)
        if self.environ.get("CIB_file") or self.environ.get("CIB_shadow"):
            raise CommandFailed(
                Exit.UNIMPLEMENT_FEATURE, "An update needs the running cluster: unset CIB_file and CIB_shadow"
            )
        self.environ["QUORATE_RUN"] = run_dir(self.environ)
        self._connection = Connection(self.environ["QUORATE_RUN"], client="quorate update")

    def close(self) -> None:
        self._connection.close()

    def settings(self) -> Settings:
        try:
            return read_settings(config_path(None))
        except SettingsError as error:
            raise CommandFailed(
                Exit.CONFIG, f"{error.problems[0]}; run this command on a member of the cluster"
            ) from None

    def status(self, *, cib: bool = False) -> protocol.StatusReply:
        return self._connection.ask(
            protocol.StatusQuery(serial=self._connection.next_serial(), cib=cib), protocol.StatusReply
        )

    def status_and_cib(self) -> tuple[protocol.StatusReply, Cib]:
        status = self.status(cib=True)
        try:
            return status, Cib.parse(status.cib or b"")
        except CibError as error:
            raise CommandFailed(Exit.DATAERR, f"The configuration cannot be read: {error}") from None

    def query_updates(self) -> Updates:
        status = self.status()
        if not status.configuration_synced:
            raise CommandFailed(
                Exit.DISCONNECT, f"{status.node} is not in the cluster at the moment; ask on another node"
            )
        if status.updates is None:
            message = (
                "This node shows no updates: it runs another release (`quorate reload` changes to this one), "
                "or ACLs hide them"
            )
            raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, message)
        return status.updates

    def query_updater_results(self) -> dict[str, OrderResult]:
        """Return the latest result that the updater of each node has reported."""
        query = protocol.AttributeQuery(serial=self._connection.next_serial(), name=RESULT_ATTRIBUTE, node="")
        results = {
            attribute.node: parse_order_result(attribute.value)
            for attribute in self._connection.ask(query, protocol.AttributeReply).values
        }
        return {node: result for node, result in results.items() if result is not None}

    def request_change(
        self,
        verb: Literal["plan", "begin", "resume", "abandon"],
        run: str = "",
        turns: tuple[NodeUpdateTurn, ...] = (),
        options: UpdateOptions | None = None,
    ) -> None:
        """Ask the cluster to plan, begin, resume or abandon a run. Retry if the run has advanced in the meantime."""
        for attempts_left in reversed(range(ATTEMPTS_MAX)):
            request_key = CHANGE_ID_PREFIX + new_request_id()
            change = protocol.UpdateChange(
                serial=self._connection.next_serial(),
                request=request_key,
                verb=verb,
                run_id=run,
                node_turns=turns,
                options=options or UpdateOptions(),
                requested_by=os.environ.get("SUDO_USER", "")[:64],
                client="quorate update",
            )
            reply = self._connection.change(change, request_key)
            if reply.rc == 0:
                return
            if reply.rc != Exit.OLD or not attempts_left:  # Exit.OLD: the run has advanced in the meantime
                raise CommandFailed(reply.rc, reply.message)
            time.sleep(_RETRY_SECONDS)
