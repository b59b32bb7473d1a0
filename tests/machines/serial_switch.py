#!/usr/bin/python3 -IS
"""A simulated PDU with a serial console: `serial_switch.py SOCKET DEVICE... -- OUTLET=NODE...`.

Like a real one, it echoes its input, prints a prompt, and accepts `on N`, `off N` and `status N`. It switches the power
of lab nodes through the Unix socket. It serves all devices until it is killed.
"""

import os
import select
import socket
import sys
import termios
import tty

PROMPT = b"switch> "


def ask(path: str, request: str) -> str:
    """Send one request to the lab's fence device at `path`, and return the reply."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.connect(path)
        connection.sendall(request.encode() + b"\n")
        answer = b""
        while part := connection.recv(4096):
            answer += part
    return answer.decode().strip()


def answer(path: str, outlets: dict[str, str], line: str) -> str:
    """Execute one console command, and return the text to print."""
    words = line.split()
    if not words:
        return ""
    if words == ["version"]:
        return "serial switch of the laboratory"
    if len(words) != 2 or words[0] not in ("on", "off", "status"):
        return "Error: on N, off N, status N, version"
    node = outlets.get(words[1])
    if node is None:
        return f"Error: there is no outlet {words[1]}"
    reply = ask(path, f"{words[0]} {node}")
    if reply.startswith("error"):
        return f"Error: {reply}"
    return f"Outlet {words[1]}: {reply.upper()}" if words[0] == "status" else f"Outlet {words[1]}: done"


def main() -> None:
    path, *words = sys.argv[1:]
    separator = words.index("--")
    outlets = dict(word.split("=", 1) for word in words[separator + 1 :])
    pending: dict[int, bytes] = {}
    for device in words[:separator]:
        fd = os.open(device, os.O_RDWR | os.O_NOCTTY)
        tty.setraw(fd, termios.TCSANOW)
        pending[fd] = b""
    while True:
        ready, _, _ = select.select(list(pending), [], [])
        for fd in ready:
            data = os.read(fd, 256)
            os.write(fd, data)
            pending[fd] += data.replace(b"\n", b"\r")
            while b"\r" in pending[fd]:
                line, _, pending[fd] = pending[fd].partition(b"\r")
                reply = answer(path, outlets, line.decode("latin-1").strip().lower())
                os.write(fd, b"\r\n" + reply.encode() + b"\r\n" + PROMPT)


if __name__ == "__main__":
    main()
