"""A fake kernel for volume exports: configfs and sysfs as plain files, and the parts of dmsetup and iscsiadm in use."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from quorate.host.sockets.connections import TcpConnection
from quorate.storage.volume_export.system import ExportStepFailed, SystemAccess

SECTORS = "1048576"


class FakeSystem(SystemAccess):
    """The fake system of one storage controller.

    `peer` is the other controller, and `log` lists the commands that were run. A command fails if it starts with a
    prefix in `broken`.
    """

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.peer: FakeSystem | None = None
        self.log: list[str] = []
        self.broken: tuple[str, ...] = ()
        self.tables: dict[str, str] = {}
        self.loaded: dict[str, str] = {}
        self.empty_array_cache = "write back"  # as in Linux 6.1

    def add_block(self, name: str, size: str = SECTORS, mapped: str = "") -> None:
        for directory in ("sys/class/block", "sys/block"):
            (self.root / directory / name).mkdir(parents=True, exist_ok=True)
            (self.root / directory / name / "size").write_text(size)
        if mapped:
            for directory in (f"sys/block/{name}/dm", f"sys/dev/block/{name}/dm"):
                (self.root / directory).mkdir(parents=True, exist_ok=True)
                (self.root / directory / "name").write_text(mapped)

    def run(self, *command: str, data: str = "", timeout_s: float = 0) -> str:
        line = " ".join(command)
        self.log.append(line)
        if line.startswith(self.broken) and self.broken:
            raise ExportStepFailed(f"`{line}` exited with 1")
        words = [word for word in command[2:] if not word.startswith("--")]
        match command[0], command[1]:
            case "dmsetup", "create":
                self.add_block("dm-7", "2048", words[0])
                self.tables[words[0]] = data
            case "dmsetup", "remove":
                shutil.rmtree(self.root / "sys/block/dm-7")
                del self.tables[words[0]]
            case "iscsiadm", "-m":
                return self._iscsi(command)
        return ""

    def call_device_mapper(self, action: str, name: str, table: str = "") -> str:
        line = f"{action} {name}"
        self.log.append(line)
        if line.startswith(self.broken) and self.broken:
            raise ExportStepFailed(f"device-mapper refuses {line}")
        match action:
            case "load":
                self.loaded[name] = table
            case "clear":
                self.loaded.pop(name, None)
            case "resume":
                self.tables[name] = self.loaded.pop(name, self.tables[name])
                for directory in ("sys/block", "sys/class/block"):
                    (self.root / directory / "dm-7/size").write_text(self.tables[name].split()[1])
            case "status" if " 9:512 " in self.tables[name]:
                return "0 1048576 multipath 2 0 0 0 1 1 E 0 1 0 9:512 F 1"
            case "table":
                return self.tables[name].replace("/dev/mapper/vmd11-lun", "253:5").replace("/dev/sdz", "8:16").strip()
        return ""

    def _iscsi(self, command: Sequence[str]) -> str:
        assert self.peer is not None
        lent = [name for name in self.peer.list("/sys/kernel/config/target/iscsi") if ":lent-" in name]
        session = self.root / "sys/class/iscsi_session/session1"
        record = (
            self.path(f"/etc/iscsi/nodes/{command[4]}/{command[6].replace(':', ',')}") if command[2] == "node" else None
        )
        if record and command[-1] == "new":
            record.parent.mkdir(parents=True)
            record.write_text(f"# BEGIN\nnode.name = {command[4]}\n# END\n")
        if "--login" in command:
            assert record and command[4] in record.read_text()
            if command[4] not in lent:
                raise ExportStepFailed("no such target")
            session.mkdir(parents=True)
            self.make_directory("/sys/class/scsi_host/host3/device/session1")
            (session / "targetname").write_text(command[4])
            (session / "state").write_text("LOGGED_IN")
            if "node.session.scan = manual" not in record.read_text():
                self._scan()
        elif "--logout" in command:
            shutil.rmtree(session)
        elif record and "update" in command:
            pairs = zip(command[command.index("-n") + 1 :: 4], command[command.index("-v") + 1 :: 4], strict=True)
            record.write_text(record.read_text() + "".join(f"{name} = {value}\n" for name, value in pairs))
        return ""

    def _scan(self) -> None:
        """Simulate the kernel finding the peer's exported disk and reading its partition table."""
        self.log.append("read sdz")
        self.make_directory("/sys/class/iscsi_session/session1/device/target3:0:0/3:0:0:0/block/sdz")
        self.add_block("sdz")

    def discover_targets(
        self, address: str, port: int, initiator: str, connect_seconds: float, response_seconds: float
    ) -> list[str] | None:
        return None if self.peer is None else self.peer.list("/sys/kernel/config/target/iscsi")

    def write(self, name: str, value: str) -> None:
        """Write an attribute, first creating the directories that the kernel would have created."""
        self.make_directory(name.rpartition("/")[0])
        super().write(name, value)
        if name == "/sys/module/md_mod/parameters/new_array":
            self.write(f"/sys/block/{value}/dev", "9:512")
            self.write(f"/sys/block/{value}/queue/write_cache", self.empty_array_cache)
        if name == "/sys/class/scsi_host/host3/scan":
            self._scan()

    def remove(self, name: str) -> None:
        shutil.rmtree(self.path(name), ignore_errors=True)


class FakeSight:
    def read_path_states(self) -> dict[str, bool]:
        return {}

    def connections(self, ports: frozenset[int]) -> list[TcpConnection]:
        return []
