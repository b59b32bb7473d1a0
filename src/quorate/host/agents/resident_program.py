"""A resource agent that stays loaded: one line on standard input for each action, one on standard output with what came of it.

`python -IBS resident_program.py AGENT`, started by `residents`. The agent is a Python program whose `main()` does the action that
`sys.argv` and `os.environ` name, and returns its exit code. This process ends when its input does.

It runs apart from the rest of the program, so it uses the standard library alone.
"""

from __future__ import annotations

import io
import json
import os
import sys
from typing import Any

# Of what an action says, the first and the last. In an answer a character takes up to 12 bytes, and 1 MiB of it is read (`process`).
OUTPUT_CHARS_MAX, ERRORS_CHARS_MAX = 64 * 1024, 16 * 1024


def load(path: str) -> dict[str, Any]:
    """The agent's names, as an import would give them."""
    names: dict[str, Any] = {"__name__": "resident", "__file__": path}
    with open(path, "rb") as file:
        exec(compile(file.read(), path, "exec"), names)
    return names


def act(agent: dict[str, Any], action: str, environment: dict[str, str]) -> dict[str, Any]:
    """Exit code, output and errors, as a process of its own would have them."""
    os.environ.clear()
    os.environ.update(environment)
    sys.argv[1:] = [action]
    sys.stdout, sys.stderr = io.StringIO(), io.StringIO()
    try:
        sys.exit(agent["main"]())
    except SystemExit as end:
        code = exit_code(end.code)
    except Exception:
        import traceback  # which an action needs that fails by a mistake of its agent alone

        traceback.print_exc()
        code = 1
    output, errors = sys.stdout.getvalue()[:OUTPUT_CHARS_MAX], sys.stderr.getvalue()[-ERRORS_CHARS_MAX:]
    return {"code": code, "output": output, "errors": errors}


def move(group: str) -> None:
    """Move this process, and with it what it starts, into a control group. Without the right to, it stays where it is."""
    try:
        with open(f"{group}/cgroup.procs", "w") as file:
            file.write("0")
    except OSError:
        pass


def exit_code(given: object) -> int:
    """The exit code that Python and the kernel make of what `sys.exit` is given."""
    if given is None or isinstance(given, int):
        return int(given or 0) & 0xFF
    print(given, file=sys.stderr)
    return 1


def main() -> None:
    answers = os.fdopen(os.dup(1), "wb", buffering=0)
    null = os.open(os.devnull, os.O_RDWR)
    requests = os.fdopen(os.dup(0), "rb")
    for descriptor in (0, 1):  # what an action starts has nothing to do with either
        os.dup2(null, descriptor)
    os.close(null)
    agent = load(sys.argv[1])
    sys.argv[0] = sys.argv[1]
    for line in requests:
        asked = json.loads(line)
        if group := asked.get("group"):  # what this action leaves running belongs to the service
            move(group)
        answer = act(agent, asked["action"], asked["environment"])
        if group:
            move(
                os.path.dirname(os.path.dirname(group))
            )  # `services/NAME` lies in the group that this process comes from
        answers.write(json.dumps(answer).encode() + b"\n")


if __name__ == "__main__":
    main()
