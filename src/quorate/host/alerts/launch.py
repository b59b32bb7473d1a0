"""Gives up root's rights, and only then takes the variables that people have named.

A program of its own: `python -I -S launch.py USER UID GID PROGRAM`, with NAME=VALUE and a zero byte for each variable on standard
input. The program gets them beside this one's own environment, and nothing on its standard input. It uses nothing but what
the interpreter has loaded by then: the user who is left may not be able to read where Python lies.
"""

import errno
import os
import signal
import sys

CANNOT_EXECUTE = 126  # as a shell says it


def main(user: str, uid: str, gid: str, program: str) -> int:
    """Become the user, and execute the program. Returns only when the program could not be executed."""
    with open("/proc/self/environ", "rb") as file:  # what was given: the interpreter has added its locale to os.environ
        entries = sys.stdin.buffer.read().split(b"\0") + file.read().split(b"\0")
    variables = {name: value for name, equals, value in (entry.partition(b"=") for entry in entries) if equals}
    os.dup2(os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC), 0)
    for ignored in (signal.SIGPIPE, signal.SIGXFSZ):  # by the interpreter; a program would inherit it
        signal.signal(ignored, signal.SIG_DFL)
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
