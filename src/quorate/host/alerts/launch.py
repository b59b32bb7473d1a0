"""Launcher for alert agents: drops root privileges, and only then applies the user-defined environment variables.

It runs as a separate program: `python -I -S launch.py USER UID GID PROGRAM`. Standard input holds the variables, each
as NAME=VALUE followed by a zero byte. PROGRAM gets them in addition to the launcher's own environment, and its standard
input is empty.

The launcher uses only modules that are loaded before it switches users, because the unprivileged user may not be able
to read the Python installation.
"""

import errno
import os
import signal
import sys

CANNOT_EXECUTE = 126  # the exit code that shells use for this


def main(user: str, uid: str, gid: str, program: str) -> int:
    """Switch to the user and execute the program. Return only if the program could not be executed."""
    # the original environment: the interpreter has added its locale to os.environ
    with open("/proc/self/environ", "rb") as file:
        entries = sys.stdin.buffer.read().split(b"\0") + file.read().split(b"\0")
    variables = {name: value for name, equals, value in (entry.partition(b"=") for entry in entries) if equals}
    os.dup2(os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC), 0)
    # the interpreter ignores these signals, and the program would inherit that
    for signal_number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(signal_number, signal.SIG_DFL)
    os.initgroups(user, int(gid))
    os.setresgid(int(gid), int(gid), int(gid))
    os.setresuid(int(uid), int(uid), int(uid))
    try:
        try:
            os.execve(program, [program], variables)
        except OSError as error:
            if error.errno != errno.ENOEXEC:
                raise
        os.execve("/bin/sh", ["/bin/sh", program], variables)  # a script without "#!"
    except OSError as error:
        print(f"{program}: {error.strerror} (as user {user})", file=sys.stderr)
    return CANNOT_EXECUTE


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
