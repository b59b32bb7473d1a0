#!/usr/bin/python3 -IS
"""A power switch with a serial console, in the manner of such boxes: it echoes what is typed, prompts, and knows
`on N`, `off N`, `status N`. What it switches is the laboratory's power, through a Unix socket.

`serial_switch.py SOCKET DEVICE... -- OUTLET=NODE...` serves every device until it is ended.
"""

import os
import select
import socket
import sys
import termios
import tty

PROMPT = b"switch> "


def ask(path: str, request: str) -> str:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.connect(path)
        connection.sendall(request.encode() + b"\n")
        answer = b""
        while part := connection.recv(4096):
            answer += part
    return answer.decode().strip()


def answer(path: str, outlets: dict[str, str], line: str) -> str:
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
    said = ask(path, f"{words[0]} {node}")
    if said.startswith("error"):
        return f"Error: {said}"
    return f"Outlet {words[1]}: {said.upper()}" if words[0] == "status" else f"Outlet {words[1]}: done"


def main() -> None:
    path, *words = sys.argv[1:]
    middle = words.index("--")
    outlets = dict(word.split("=", 1) for word in words[middle + 1 :])
    typed: dict[int, bytes] = {}
    for device in words[:middle]:
        fd = os.open(device, os.O_RDWR | os.O_NOCTTY)
        tty.setraw(fd, termios.TCSANOW)
        typed[fd] = b""
    while True:
        ready, _, _ = select.select(list(typed), [], [])
        for fd in ready:
            data = os.read(fd, 256)
            os.write(fd, data)
            typed[fd] += data.replace(b"\n", b"\r")
            while b"\r" in typed[fd]:
                line, _, typed[fd] = typed[fd].partition(b"\r")
                said = answer(path, outlets, line.decode("latin-1").strip().lower())
                os.write(fd, b"\r\n" + said.encode() + b"\r\n" + PROMPT)


if __name__ == "__main__":
    main()
