"""dlm_stonith: the program that dlm_controld runs to have a failed node fenced.

dlm_controld writes `node=ID` and `fail_time=SECONDS` to standard input, and takes exit code 0 as proof that the node
holds no locks. It kills the program if the node comes back without lockspaces. So this program asks the manager until
the answer is yes, also across restarts of the manager. `core/manager/clients/dlm_requests` decides.

Source: dlm_stonith(8), dlm.conf(5).
"""

from __future__ import annotations

import os
import syslog
import time
from contextlib import closing

from quorate.model.values import parse_digits

from ..backends import open_backend
from ..command_line.options import (
    APPLICATION_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation

POLL_SECONDS = 0.25
_FINAL_CODES = (Exit.USAGE, Exit.NOSUCH, Exit.INSUFFICIENT_PRIV)  # Asking again would not change these answers.
_NODE_ID_MAX = 2**32 - 1
TABLE = OptionTable(
    "dlm_stonith",
    "Wait until a node that failed in the DLM is off, and have it fenced if necessary",
    (
        *option_group(
            "Which failure",
            opt("n node", "Wait for the node with this number, as `crm_node --list` prints it.", "ID"),
            opt("t fail-time", "The Unix time at which the DLM lost the node. Default: now.", "SECONDS"),
        ),
        *APPLICATION_OPTIONS,
    ),
    usage="[--node ID] [OPTION ...]",
    description="dlm_controld runs this without options, and writes node= and fail_time= to its standard input.",
    examples=(Example("Return once node 3 can hold no more locks", "dlm_stonith --node 3"),),
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    node_id, fail_time = _node_and_time(call, parsed)
    # The DLM took `fail_time` from this machine's clock. From here on, a step of that clock changes nothing.
    failed_at = _boottime() - (max(0.0, call.wall_clock() - fail_time) if fail_time else 0.0)
    parent, last_message = os.getppid(), ""
    while os.getppid() == parent:
        try:
            with closing(open_backend(call)) as backend:
                if not backend.live:
                    raise CommandFailed(Exit.USAGE, "only a running cluster can fence; unset CIB_file and CIB_shadow")
                backend.request("dlm-fence", node_id=node_id, failed_ago_ms=int((_boottime() - failed_at) * 1000))
            return Exit.OK
        except CommandFailed as failure:
            if failure.message != last_message:
                last_message = failure.message
                syslog.syslog(syslog.LOG_DAEMON | syslog.LOG_WARNING, f"dlm_stonith: {failure.message}")
                if failure.code not in _FINAL_CODES:
                    call.print_error(f"{call.name}: {failure.message}")
            if failure.code in _FINAL_CODES:
                raise
        time.sleep(POLL_SECONDS)
    raise CommandFailed(Exit.ERROR, "the program that asked for the fencing has exited")


def _node_and_time(call: Invocation, parsed: ParsedArgs) -> tuple[int, int]:
    """Return the id of the node, and the time of its failure or 0. Raises CommandFailed."""
    node, fail_time = parsed.get("node") or "", parsed.get("fail-time") or "0"
    if not call.args and not call.stdin_is_tty:
        words = call.read_input().decode(errors="replace").split()
        values = dict(word.split("=", 1) for word in words if "=" in word)
        node, fail_time = values.get("node", ""), values.get("fail_time", "0")
    if not node.isdecimal() or not 0 < parse_digits(node) <= _NODE_ID_MAX:
        raise CommandFailed(Exit.USAGE, "give the id of a node, as `crm_node -l` shows it: -n ID, or node=ID as input")
    if not fail_time.isdecimal():
        raise CommandFailed(Exit.USAGE, "the time of the failure must be a number of seconds since 1970")
    return parse_digits(node), parse_digits(fail_time)


def _boottime() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)
