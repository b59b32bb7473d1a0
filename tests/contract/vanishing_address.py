"""Remove and restore a node's IP address while its engine runs.

Run this program under `unshare --net`, because it changes interfaces and addresses. Its arguments are a directory and
the kind of link.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

from tests.contract.real_engines import RealCluster

PREFIXES = {"udp": "10.99.1.", "multicast": "10.99.1.", "multicast6": "fd99::"}


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True)


def main(directory: Path, by: str) -> None:
    prefix, mask = PREFIXES[by], "64" if by == "multicast6" else "24"
    ip("link", "set", "lo", "up")
    ip("link", "add", "net0", "type", "veth", "peer", "name", "net1")
    ip("link", "set", "net1", "up")
    ip("link", "set", "net0", "up")

    def add(number: int) -> None:
        ip("addr", "add", f"{prefix}{number}/{mask}", "dev", "net0", *["nodad"] * (by == "multicast6"))

    for number in (1, 2, 3):
        add(number)
    with RealCluster(directory, 3, kind=by.rstrip("6")) as cluster:
        for node in cluster.nodes:
            text = node.config.read_text().replace("127.0.0.", prefix)
            node.config.write_text(text.replace("239.192.7.1", "ff05::7:1") if by == "multicast6" else text)
        cluster.start()

        def members(*numbers: int) -> bool:
            return all(
                node.view is not None and node.view.members == numbers
                for node in cluster.nodes
                if node.number in numbers
            )

        if by == "multicast6":  # the kernel still sends from a removed IPv6 address, so take the interface down
            ip("link", "set", "net0", "down")
            cluster.until(lambda: members(1) and members(2) and members(3))
            ip("link", "set", "net0", "up")
            for number in (1, 2, 3):
                add(number)
        else:
            ip("addr", "del", f"{prefix}3/{mask}", "dev", "net0")
            cluster.until(lambda: members(1, 2) and members(3))
            add(3)
        assert "send-error" in cluster.nodes[2].diagnoses
        cluster.until(lambda: members(1, 2, 3))
        assert all(node.process is not None and node.process.poll() is None for node in cluster.nodes)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
