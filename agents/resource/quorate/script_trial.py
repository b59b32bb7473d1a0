"""Tries a script with the agents' own code, for `quorate import --from keepalived`. Nothing is published or stored.

It takes the parameters of `ocf:quorate:check` from the environment. With the argument `run` it runs the check once.
Otherwise it only examines the script, because a notify script must not be called. It prints the result as JSON.
"""

import json
import os
import runpy
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))
sys.path.insert(1, os.path.join(os.path.dirname(sys.path[0]), "heartbeat"))

from ocf_contract import INSTALLED, PERM, Failure, parameter
from user_scripts import _check_only_root_can_change, _identity, command_words, is_enabled, start_script

FIRST_LINE_BYTES = 256  # The kernel reads this much of a `#!` line.


def interpreters(head):
    """Return the programs that the first line of a script names. A carriage return is part of a name."""
    line = os.fsdecode(head[2:].partition(b"\n")[0]) if head.startswith(b"#!") else ""
    words = [word for word in line.replace("\t", " ").split(" ") if word]
    is_looked_up = len(words) > 1 and os.path.basename(words[0]) == "env" and not words[1].startswith("-")
    return words[: 1 + is_looked_up]


def check_can_start(name, user):
    """Check that the agents could start a program. Raises Failure, OSError."""
    account, _ = _identity(user)
    program = shutil.which(name)
    if program is None:
        raise Failure(INSTALLED, f"{name} is {'not executable' if os.path.exists(name) else 'missing'}")
    if account.pw_uid == 0 and is_enabled("secure"):
        _check_only_root_can_change(program)
    with open(program, "rb") as file:
        head = file.read(FIRST_LINE_BYTES)
    test = 'test -x "$0"' if head.startswith(b"\x7fELF") else 'test -x "$0" && test -r "$0"'
    if start_script(["/bin/sh", "-c", test, os.path.abspath(program)], user, False).wait():
        raise Failure(PERM, f"{program} is not executable for the user {account.pw_name}")
    for interpreter in interpreters(head):
        if interpreter.endswith("\r"):
            raise Failure(INSTALLED, f"{program} has Windows line endings")
        if shutil.which(interpreter) is None:
            raise Failure(INSTALLED, f"{program} needs the interpreter {interpreter!r}, which is missing")


def find_failure(may_run):
    """Return why the check fails, or "". Raises Failure or OSError if its script cannot be started."""
    if words := command_words("script"):
        check_can_start(words[0], parameter("user"))
    if not may_run:
        return ""
    agent = runpy.run_path(os.path.join(sys.path[0], "check"))
    if words:
        return agent["script_failure"](words, agent["script_timeout"]())
    return agent["process_failure"](parameter("process"))


def main():
    try:
        result = {"can_start": True, "failure": find_failure(sys.argv[1:] == ["run"])}
    except (Failure, OSError) as error:
        result = {"can_start": False, "failure": str(error)}
    json.dump(result, sys.stdout)


if __name__ == "__main__":
    main()
