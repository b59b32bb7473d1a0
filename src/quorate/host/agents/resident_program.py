"""The program that keeps a Python resource agent loaded between actions.

`residents` starts it as `python -IBS resident_program.py AGENT`. It reads one JSON line per action from standard input,
and writes one line with the result to standard output. The agent's `main()` must execute the action given by `sys.argv`
and `os.environ`, and return its exit code. The process exits when its input is closed.

It runs separately from the rest of quorate, so it uses only the standard library.
"""

from __future__ import annotations

import io
import json
import os
import sys
from typing import Any

# The beginning of an action's output and the end of its errors are kept. The limits keep a reply within the 1 MiB that
# the caller reads, even if JSON escapes every character to 12 bytes.
OUTPUT_CHARS_MAX, ERRORS_CHARS_MAX = 64 * 1024, 16 * 1024


def load_agent(path: str) -> dict[str, Any]:
    """Execute the agent's source as an import would, and return its globals."""
    agent_globals: dict[str, Any] = {"__name__": "resident", "__file__": path}
    with open(path, "rb") as file:
        exec(compile(file.read(), path, "exec"), agent_globals)
    return agent_globals


def run_action(agent: dict[str, Any], action: str, environment: dict[str, str]) -> dict[str, Any]:
    """Run one action, and return the exit code, output and errors that a separate process would have produced."""
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = [action]
    sys.stdout, sys.stderr = io.StringIO(), io.StringIO()
    try:
        sys.exit(agent["main"]())
    except SystemExit as exit_request:
        code = exit_code(exit_request.code)
    except Exception:
        import traceback  # Imported late, because it is needed only if the agent has a bug.

        traceback.print_exc()
        code = 1
    output, errors = sys.stdout.getvalue()[:OUTPUT_CHARS_MAX], sys.stderr.getvalue()[-ERRORS_CHARS_MAX:]
    return {"code": code, "output": output, "errors": errors}


def move_to_cgroup(cgroup_path: str) -> None:
    """Move this process, and so the processes that it starts, into a cgroup. Do nothing if that is not permitted."""
    try:
        with open(f"{cgroup_path}/cgroup.procs", "w") as file:
            file.write("0")
    except OSError:
        pass


def exit_code(status: object) -> int:
    """Return the exit code that a process would have after `sys.exit(status)`."""
    if status is None or isinstance(status, int):
        return int(status or 0) & 0xFF
    print(status, file=sys.stderr)
    return 1


def main() -> None:
    replies = os.fdopen(os.dup(1), "wb", buffering=0)
    null = os.open(os.devnull, os.O_RDWR)
    requests = os.fdopen(os.dup(0), "rb")
    for descriptor in (0, 1):  # Keep the request and reply pipes away from the processes that an action starts.
        os.dup2(null, descriptor)
    os.close(null)
    agent = load_agent(sys.argv[1])
    sys.argv[0] = sys.argv[1]
    for line in requests:
        request = json.loads(line)
        if cgroup_path := request.get("group"):  # Whatever this action leaves running belongs to the service's cgroup.
            move_to_cgroup(cgroup_path)
        reply = run_action(agent, request["action"], request["environment"])
        if cgroup_path:
            move_to_cgroup(
                os.path.dirname(os.path.dirname(cgroup_path))
            )  # Move back: `services/NAME` is inside this process's original cgroup.
        replies.write(json.dumps(reply).encode() + b"\n")


if __name__ == "__main__":
    main()
