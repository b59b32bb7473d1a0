"""The files of a two-node Pacemaker cluster, and a way to run `quorate import` on them."""

from __future__ import annotations

from pathlib import Path

from click.testing import CliRunner, Result

from quorate.cli.import_ import import_
from quorate.model.settings import Settings
from tests.unit.diagnosis.doctor.departure_helpers import running

CONF = """# Größe in latin-1
totem {
    version: 2
    cluster_name: shop
    keyfile: KEY
    secauth: on
}
nodelist {
    node {
        name: n1
        nodeid: 1
        ring0_addr: 10.0.0.1
    }
    node {
        name: n2
        nodeid: 2
        ring0_addr: 10.0.0.2
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
"""


class Place:
    """The old cluster's files, and a directory for each node."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        (directory / "authkey").write_bytes(b"k" * 256)
        conf = CONF.replace("KEY", str(directory / "authkey"))
        (directory / "corosync.conf").write_bytes(b"\xef\xbb\xbf" + conf.replace("\n", "\r\n").encode("latin-1"))
        cib = running(("web", "n1"), ("db", "n2"), count=2, load_threshold="80%")
        (directory / "cib.xml").write_bytes(b"\xef\xbb\xbf" + cib.serialize(pretty=True).replace(b"\n", b"\r\n"))

    def run(self, *words: str, node: str = "n1") -> Result:
        """Run the command with temporary directories, because the default paths in quorate.toml are this machine's."""
        own = self.directory / node
        defaults = (
            {"--corosync-conf": "corosync.conf", "--cib": "cib.xml"}
            if not {"--undo", "switch", "hold", "manage"} & set(words)
            else {}
        )
        files = [
            part for name, file in defaults.items() if name not in words for part in (name, str(self.directory / file))
        ]
        places = [
            "--config",
            str(own / "quorate.toml"),
            "--key-file",
            str(own / "key"),
            "--state-dir",
            str(own / "state"),
            "--run-dir",
            str(own / "run"),
        ]
        return CliRunner().invoke(import_, [*words, *files, *places, "--node", node], standalone_mode=False)

    def settings(self, node: str = "n1") -> Settings:
        return Settings.parse((self.directory / node / "quorate.toml").read_text(), "quorate.toml")

    def files(self) -> set[str]:
        return {str(path.relative_to(self.directory)) for path in self.directory.rglob("*") if path.is_file()}
