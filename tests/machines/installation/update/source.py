"""An apt repository with a single package, `shop`: a server that replies with its version."""

from __future__ import annotations

import hashlib
import subprocess
import tempfile
from pathlib import Path

PORT = 8080
_CONTROL = "Package: shop\nVersion: {version}\nArchitecture: all\nMaintainer: The laboratory <root@localhost>\nDescription: a service\n"
_UNIT = "[Service]\nType=notify\nExecStart=/usr/bin/python3 -IS /usr/lib/shop/serve\n"
_SERVER = """\
import os, socket
{first}
server = socket.create_server(("", {port}))
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
while True:
    with server.accept()[0] as client:
        try:
            client.sendall(b"{version}")
        except OSError:
            pass
"""
SETTINGS = "/etc/shop.conf"


class Source:
    """The repository in `directory`. The machines use it with the line `deb [trusted=yes] file:DIRECTORY ./`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        directory.mkdir()
        self.version = 0

    def publish(self, script: str = "", *, is_broken: bool = False) -> str:
        """Publish the next version in place of the previous one, and return its number.

        `script` runs in its postinst.
        """
        self.version += 1
        version = str(self.version)
        control = _CONTROL.format(version=version)
        files = {
            "DEBIAN/control": control,
            "DEBIAN/conffiles": f"{SETTINGS}\n",
            "DEBIAN/postinst": f"#!/bin/sh\nset -e\n{script}\nsystemctl daemon-reload\n",
            SETTINGS[1:]: f"version = {version}\n",
            "usr/lib/systemd/system/shop.service": _UNIT,
            "usr/lib/shop/serve": _SERVER.format(
                first="import no_such_library" if is_broken else "", port=PORT, version=version
            ),
        }
        package = self._directory / f"shop_{version}_all.deb"
        with tempfile.TemporaryDirectory() as scratch:
            for name, text in files.items():
                path = Path(scratch, "root", name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
                path.chmod(0o755 if text.startswith("#!") else 0o644)
            subprocess.run(
                ["dpkg-deb", "--root-owner-group", "--build", f"{scratch}/root", package],
                check=True,
                stdout=subprocess.DEVNULL,
            )
        data = package.read_bytes()
        index = f"{control}Filename: ./{package.name}\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n"
        (self._directory / "Packages").write_text(index)
        return version
