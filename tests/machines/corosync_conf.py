"""The corosync.conf of every test cluster that runs Pacemaker. It has only what an administrator would write."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

TO_SYSLOG = ("to_syslog: yes",)
TO_FILE = ("to_logfile: yes", "logfile: /var/log/corosync/corosync.log", "to_syslog: no", "timestamp: hires")


def format_corosync_conf(
    cluster_name: str,
    addresses: Mapping[str, Sequence[str]],
    *,
    timers: Sequence[str] = (),
    two_node: bool = False,
    qdevice_host: str = "",
    logging: Sequence[str] = (),
) -> str:
    """Return the file. `addresses` has those of each node's links. A qdevice replaces `two_node`."""
    totem = ["version: 2", f"cluster_name: {cluster_name}", *timers, "crypto_cipher: aes256", "crypto_hash: sha256"]
    quorum = ["provider: corosync_votequorum"]
    if qdevice_host:
        net = _format_section("net", [f"host: {qdevice_host}", "algorithm: ffsplit", "tls: off"])
        quorum += _format_section("device", ["model: net", "votes: 1", *net])
    elif two_node:
        quorum.append("two_node: 1")
    nodes = []
    for number, (node, links) in enumerate(addresses.items(), start=1):
        rings = (f"ring{ring}_addr: {address}" for ring, address in enumerate(links))
        nodes += _format_section("node", [f"name: {node}", f"nodeid: {number}", *rings])
    sections = {"totem": totem, "quorum": quorum, "logging": logging, "nodelist": nodes}
    return "".join(f"{line}\n" for name, lines in sections.items() if lines for line in _format_section(name, lines))


def _format_section(name: str, lines: Sequence[str]) -> list[str]:
    return [f"{name} {{", *(f"  {line}" for line in lines), "}"]
