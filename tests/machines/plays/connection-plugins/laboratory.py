"""An Ansible connection plugin that enters a lab node's namespaces instead of using ssh."""

from __future__ import annotations

DOCUMENTATION = r"""
name: laboratory
short_description: Run tasks in a node of a laboratory
description: Each command is prefixed with a command that enters the node's namespaces.
author: The quorate project
options:
  enter:
    description: The command prefix, as a list of arguments.
    type: list
    elements: str
    required: true
    vars:
      - name: laboratory_enter
extends_documentation_fragment:
  - connection_pipelining
"""

import subprocess
from pathlib import Path

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.connection import ConnectionBase


class Connection(ConnectionBase):
    transport = "laboratory"
    has_pipelining = True

    def _connect(self) -> Connection:
        if not self.get_option("enter"):
            raise AnsibleConnectionFailure("the node is off")
        self._connected = True
        return self

    def exec_command(self, cmd: str, in_data: bytes | None = None, sudoable: bool = True) -> tuple[int, bytes, bytes]:
        super().exec_command(cmd, in_data=in_data, sudoable=sudoable)
        result = self._run(["sh", "-c", cmd], in_data or b"")
        return result.returncode, result.stdout, result.stderr

    def put_file(self, in_path: str, out_path: str) -> None:
        super().put_file(in_path, out_path)
        self._run_checked(["dd", f"of={out_path}"], Path(in_path).read_bytes())

    def fetch_file(self, in_path: str, out_path: str) -> None:
        super().fetch_file(in_path, out_path)
        Path(out_path).write_bytes(self._run_checked(["dd", f"if={in_path}"], b""))

    def close(self) -> None:
        self._connected = False

    def _run(self, argv: list[str], data: bytes) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run([*self.get_option("enter"), *argv], input=data, capture_output=True, check=False)

    def _run_checked(self, argv: list[str], data: bytes) -> bytes:
        result = self._run(argv, data)
        if result.returncode:
            raise AnsibleError(result.stderr.decode(errors="replace"))
        return result.stdout
