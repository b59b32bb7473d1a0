"""`python planted_standby.py n1|n2 [QUESTIONS]` builds a fake node and prints its readiness report.

`n1` is healthy and `n2` has the defects. The program runs in a mount and a network namespace, with private copies of
/etc, /var and /run, and touches nothing outside them. The service is fictitious: its agent is a few lines long, and its
configuration is in /etc/planted.
"""

from __future__ import annotations

import datetime
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec

from quorate.base.checks import sandbox_init
from quorate.host.readiness.look import collect_readiness
from quorate.model.readiness import Candidate, Look

AGENT = """#!/bin/sh
have_binary mount.planted
grep -q refused /etc/planted/agent.conf && { echo "ocf-exit-reason:the word is refused" >&2; exit 6; }
mkdir -p /var/lib/planted 2>/dev/null
exit 0
"""
PORT = 8443
ADDRESSES = {"n1": "192.0.2.1", "n2": "192.0.2.2"}
VIRTUAL_IP = "192.0.2.100"


def write(path: str, text: str, mode: int = 0o644) -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)
    os.chmod(path, mode)


def add(path: str, line: str) -> None:
    with open(path, "a") as file:
        file.write(line + "\n")


def change(path: str, old: str, new: str) -> None:
    text = Path(path).read_text()
    assert old in text, (path, old)
    Path(path).write_text(text.replace(old, new, 1))


def certificate(path: str, days: int) -> None:
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name([])
    now = datetime.datetime.now(datetime.UTC)  # noqa: TID251 - a certificate has dates
    built = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - datetime.timedelta(days=900))
        .not_valid_after(now + datetime.timedelta(days=days))
        .sign(key, hashes.SHA256())
    )
    from cryptography.hazmat.primitives.serialization import Encoding

    write(path, built.public_bytes(Encoding.PEM).decode())


def furnish(node: str) -> None:
    """Set up a healthy node, including what normally differs between nodes: names, keys, logs and UIDs."""
    text = f"""# comment of {node}
node_name {node}
include ports.conf
include sites/*.conf
user planted
password {node}-secret
log $LOGS/planted.log
data /srv/planted/data
cert /etc/planted/site.pem
upstream backend.planted
locale en_US.UTF-8
spool /var/lib/planted-spool
pid /run/planted.pid
pages /var/lib/planted-pages
listen {VIRTUAL_IP}:80
listen_addresses = '{ADDRESSES["n1"]},{ADDRESSES["n2"]}'
peer {ADDRESSES["n1"]}
"""
    write("/etc/planted/main.conf", text)
    write("/etc/planted/env", "LOGS=/var/log/planted\n")
    write("/etc/planted/ports.conf", f"port {PORT}\n")
    write("/etc/planted/agent.conf", "word accepted\n")
    write("/etc/planted/sites/one.conf", "root /var/www/planted\nkey /etc/planted/site.key\n")
    write("/etc/planted/sites/two.conf", "limit 100\nsize 5\n")
    write("/etc/planted/site.key", f"-----BEGIN PRIVATE KEY-----\n{node}\n-----END PRIVATE KEY-----\n", 0o600)
    certificate("/etc/planted/site.pem", 300)
    for directory in ("/var/log/planted", "/var/www/planted", "/var/lib/planted-spool", "/run/planted-disk"):
        os.makedirs(directory)
    write("/var/lib/planted-pages/en/index.html", "hello\n")
    write("/etc/planted/sites/three.conf", f"bind-address = {ADDRESSES[node]}\n")
    for address in (ADDRESSES[node], *([VIRTUAL_IP] if node == "n1" else [])):
        subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
    Path("/proc/sys/net/ipv4/ip_nonlocal_bind").write_text("0")
    if node == "n1":
        write("/run/planted-disk/data", "on shared storage\n")
        write("/var/log/planted/old", "a log\n")
    uid = 4001 if node == "n1" else 4002
    add("/etc/passwd", f"planted:x:{uid}:4000::/:/bin/sh")
    add("/etc/passwd", f"other:x:{uid + 10}:4000::/:/bin/sh")
    add("/etc/group", "planted:x:4000:")
    add("/etc/group", "certs:x:4100:planted")
    add("/etc/hosts", "192.0.2.7 backend.planted")
    shutil.chown("/var/log/planted", "planted", "planted")


def spoil() -> None:
    os.remove("/var/lib/planted-pages/en/index.html")
    write("/etc/planted/sites/three.conf", f"bind-address = {ADDRESSES['n1']}\nListen 192.0.2.9:81\n")
    write("/etc/systemd/system/multi-user.target.wants/planted.service", "[Service]\nExecStart=/usr/bin/sort\n")
    os.remove("/etc/planted/ports.conf")
    change("/etc/planted/sites/two.conf", "size 5", "size 6")
    os.chmod("/etc/planted/sites/one.conf", 0o600)
    shutil.rmtree("/var/log/planted")
    shutil.rmtree("/var/www/planted")
    shutil.chown("/var/lib/planted-spool", "planted")
    certificate("/etc/planted/site.pem", -3)
    change("/etc/hosts", "192.0.2.7 backend.planted\n", "")
    os.rmdir("/run/planted-disk")
    change("/etc/passwd", "other:", "nobody-else:")
    change("/etc/passwd", "planted:x:4002:4000::/:/bin/sh", "planted:x:4002:4000::/:/usr/sbin/nologin")
    change("/etc/group", "certs:x:4100:planted", "certs:x:4100:")
    change("/etc/planted/agent.conf", "accepted", "refused")
    if os.path.exists("/var/lib/dpkg/status"):
        text = Path("/var/lib/dpkg/status").read_text()
        head, name, rest = text.partition("Package: coreutils\n")
        before, _, after = rest.partition("Version: ")
        Path("/var/lib/dpkg/status").write_text(f"{head}{name}{before}Version: 0.1-{after}")


def main(node: str, also: str = "{}") -> None:
    sandbox_init.mount_overlays()
    sandbox_init.set_up_network()
    furnish(node)
    if node == "n2":
        spoil()
    write("/run/agent", AGENT, 0o755)
    server = socket.create_server(("0.0.0.0", PORT))  # in a private network namespace
    if node == "n1":
        write("/run/planted.pid", f"{os.getpid()}\n")
    candidate = Candidate(
        id="planted",
        standard="ocf",
        agent="planted",
        program="/run/agent",
        is_active=node == "n1",
        parameters={
            "binfile": "/usr/bin/sort",
            "config": "/etc/planted/main.conf",
            "envfile": "/etc/planted/env",
            "user": "other",
            "extra": "/etc/planted/agent.conf",
            "directory": "/run/planted-disk",
        },
        environment={"PATH": os.environ["PATH"]},
    )
    disks = {"/srv/planted": node == "n1", "/run/planted-disk": node == "n1"}
    report = collect_readiness(
        Look(
            node=node,
            candidates=(candidate,),
            salt=b"salt",
            marks=(node, ADDRESSES[node]),
            disks=disks,
            virtual_ips=(VIRTUAL_IP,),
            also=msgspec.json.decode(also),
        )
    )
    server.close()
    sys.stdout.buffer.write(msgspec.msgpack.encode(report))


if __name__ == "__main__":
    main(*sys.argv[1:])
