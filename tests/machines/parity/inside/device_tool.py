#!/usr/bin/python3 -IS
"""Stands in for a fence agent's helper program, such as ipmitool, and passes its arguments to the emulated device."""

import json
import os
import socket
import sys

if __name__ == "__main__":
    directory, tool = os.path.split(sys.argv[0])
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(f"{directory}/socket")
        connection.sendall(json.dumps([tool, os.uname().nodename, sys.argv[1:]]).encode() + b"\n")
        exit_code, output = json.loads(connection.makefile().readline())
    print(output)
    sys.exit(exit_code)
