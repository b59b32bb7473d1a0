"""Defects of a standby: `quorate drill --check` must name each of them while the service runs, and nothing on a sound node.

`python -m bench.defects` plants some at a time, and prints what is said of each. It ends with 1 if one is not named. The service is a
web server with a certificate, behind a floating address, with its pages on a file system that moves.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import sys
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bench.nodes import TWO
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.stacks import VIRTUAL_IP, Configuration, QuorateStack
from quorate.lab.stacks.configuration import (
    cluster_properties,
    fence_device_primitive,
    nginx_primitive,
    primitive,
    virtual_ip_primitive,
)

HOME, STANDBY = TWO
PARTS = ("pages", "address", "server")
NGINX = """\
user shop;
pid /run/nginx.pid;
error_log /var/log/shop/error.log;
events { worker_connections 64; }
http {
    include /etc/nginx/mime.types;
    include /etc/shop/sites/*.conf;
    access_log off;
    upstream orders { server orders-db:8080; }
    server {
        listen 80;
        listen 443 ssl;
        ssl_certificate /etc/shop/server.crt;
        ssl_certificate_key /etc/shop/server.key;
        location / { default_type text/plain; return 200 "{node}\\n"; }
        location /pages { root /var/lib/shop/mounted/htdocs; }
        location /errors { root /var/lib/shop-errors/public/html; }
    }
}
"""
# All that the defects change is the node's own: /etc, /var/lib, /var/log, and /usr/sbin, which is a file system of links.
PREPARE = """\
set -e
mountpoint -q /usr/sbin
cp --remove-destination "$(readlink -f /usr/sbin/nginx)" /usr/sbin/nginx
rm -f /etc/systemd/system/multi-user.target.wants/nginx.service
echo 'shop:x:4711:4711::/nonexistent:/usr/sbin/nologin' >>/etc/passwd; echo 'shop:x:4711:' >>/etc/group
echo '10.77.0.50 orders-db' >>/etc/hosts
mkdir -p /var/log/shop /var/lib/shop/disk/htdocs /var/lib/shop/mounted /var/lib/shop-errors/public/html /var/lib/nginx
ip route add default via 10.77.0.200
"""
KEPT = "/run/kept"


class Defect(msgspec.Struct, frozen=True):
    """`named`: words that are in one finding. `changed`: files that are put back afterwards; `mend`: what else is typed then."""

    name: str
    plant: str
    named: tuple[str, ...]
    changed: str = ""
    mend: str = "true"


STATUS, PROGRAM, CERTIFICATE = "/var/lib/dpkg/status", "/usr/sbin/nginx", "/etc/shop/server.crt"
TAKER = "import socket, time; s = socket.create_server(('', 443)); open('/run/taken', 'w').close(); time.sleep(3600)"
ROUNDS = (  # the defects of a round are there at the same time; `nginx -t` tells only the first that it meets
    (
        Defect(
            "missing package",
            f"sed -i '/^Package: nginx$/,/^$/d' {STATUS}; rm {PROGRAM}",
            ("package nginx is not installed",),
            f"{STATUS} {PROGRAM}",
        ),
        Defect("missing user", "sed -i /^shop:/d /etc/passwd", ("no user shop",), "/etc/passwd"),
        Defect(
            "missing mount point",
            "rmdir /var/lib/shop/mounted",
            ("mount point /var/lib/shop/mounted",),
            mend="mkdir /var/lib/shop/mounted",
        ),
        Defect(
            "mount at boot",
            "echo '/dev/sdz1 /var/lib/shop/mounted ext4 defaults 0 0' >>/etc/fstab",
            ("/etc/fstab mounts",),
            "/etc/fstab",
        ),
        Defect(
            "certificate that has ended",
            f"cp /etc/spare/ended.crt {CERTIFICATE}",
            (CERTIFICATE, "expired"),
            CERTIFICATE,
        ),
        Defect(
            "no default route",
            "ip route delete default",
            ("no default route",),
            mend="ip route add default via 10.77.0.200",
        ),
        Defect("missing name", "sed -i /orders-db/d /etc/hosts", ("does not have the name orders-db",), "/etc/hosts"),
        Defect(
            "taken port",
            f'setsid /usr/bin/python3 -Ic "{TAKER}" >/dev/null 2>&1 & echo $! >/run/taker; '
            "until [ -e /run/taken ]; do sleep 0.2; done",
            ("port 443", "python3"),
            mend="kill $(cat /run/taker)",
        ),
    ),
    (
        Defect(
            "other version",
            f"sed -i '/^Package: nginx$/,/^$/s/^Version: .*/Version: 1.18.0-6/' {STATUS}",
            ("nginx", "1.18.0-6"),
            STATUS,
        ),
        Defect("damaged program", f"echo >>{PROGRAM}", (PROGRAM, "differs from what its package"), PROGRAM),
        Defect(
            "missing file", "rm /etc/nginx/mime.types", ("/etc/nginx/mime.types is missing",), "/etc/nginx/mime.types"
        ),
        Defect(
            "other settings",
            "sed -i s/64/32/ /etc/nginx/nginx.conf",
            ("nginx.conf differs", "line 4"),
            "/etc/nginx/nginx.conf",
        ),
        Defect(
            "other number of a user",
            "sed -i s/^shop:x:4711/shop:x:4712/ /etc/passwd",
            ("shop", "4712", "4711"),
            "/etc/passwd",
        ),
        Defect(
            "other owner of a key",
            "chown shop /etc/shop/server.key",
            ("server.key belongs to shop",),
            "/etc/shop/server.key",
        ),
        Defect(
            "missing folder of logs",
            "mv /var/log/shop /var/log/away",
            ("/var/log/shop is missing",),
            mend="mv /var/log/away /var/log/shop",
        ),
        Defect(
            "rule of the firewall",
            "nft 'add table inet f; add chain inet f c { type filter hook input priority 0; }; "
            "add rule inet f c tcp dport 443 drop'",
            ("dport 443 drop",),
            mend="nft delete table inet f",
        ),
        Defect(
            "certificate that is not valid yet",
            f"cp /etc/spare/early.crt {CERTIFICATE}",
            (CERTIFICATE, "not valid before"),
            CERTIFICATE,
        ),
    ),
    (
        Defect(
            "package installed in part",
            f"sed -i '/^Package: nginx$/,/^$/s/ok installed/ok unpacked/' {STATUS}",
            ("only partly installed",),
            STATUS,
        ),
        Defect(
            "missing library",
            f"sed -i s/libcrypt.so.1/libcrypt.so.9/ {PROGRAM}",
            ("libcrypt.so.9 is missing",),
            PROGRAM,
        ),
        Defect(
            "full file system",
            "mount -t tmpfs -o size=64k,mode=755 full /var/log/shop && fallocate -l 64k /var/log/shop/old.log",
            ("/var/log/shop is full",),
            mend="umount /var/log/shop",
        ),
        Defect(
            "certificate for another name",
            f"cp /etc/spare/stranger.crt {CERTIFICATE}",
            (CERTIFICATE, "shop.example.com"),
            CERTIFICATE,
        ),
        Defect(
            "one more file of settings",
            "echo 'deny all;' >/etc/shop/sites/test.conf",
            ("/etc/shop/sites/test.conf",),
            mend="rm /etc/shop/sites/test.conf",
        ),
        Defect(
            "closed folder far above the pages",
            "chmod 700 /var/lib/shop-errors",
            ("/var/lib/shop-errors has the mode 0700",),
            mend="chmod 755 /var/lib/shop-errors",
        ),
        Defect("smaller packets", "ip link set eth0 mtu 1400", ("1400", "1500"), mend="ip link set eth0 mtu 1500"),
    ),
    (Defect("typing error", "echo 'gzipp on;' >/etc/shop/sites/a.conf", ("gzipp",), "/etc/shop/sites/a.conf"),),
    (
        Defect(
            "key of another certificate",
            "cp /etc/spare/other.key /etc/shop/server.key",
            ("server.key", "mismatch"),
            "/etc/shop/server.key",
        ),
    ),
    (
        Defect(
            "link to nothing",
            "ln -sf /etc/gone /etc/shop/sites/a.conf",
            ("/etc/shop/sites/a.conf is missing",),
            "/etc/shop/sites/a.conf",
        ),
        Defect("program that may not be executed", f"chmod a-x {PROGRAM}", (PROGRAM, "0644"), PROGRAM),
    ),
)


def certificates() -> dict[str, tuple[str, int]]:
    key, other = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))

    def private(which: ec.EllipticCurvePrivateKey) -> tuple[str, int]:
        text = which.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        return text.decode(), 0o600

    def signed(first_day: int, last_day: int, host: str = "shop.example.com") -> tuple[str, int]:
        name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, host)])
        begin, end = (datetime.fromtimestamp(time.time(), UTC) + timedelta(days=each) for each in (first_day, last_day))
        builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), begin, end)
        builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host)]), critical=False)
        return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode(), 0o644

    return {
        CERTIFICATE: signed(-1, 365),
        "/etc/shop/server.key": private(key),
        "/etc/spare/other.key": private(other),
        "/etc/spare/ended.crt": signed(-365, -1),
        "/etc/spare/early.crt": signed(30, 365),
        "/etc/spare/stranger.crt": signed(-1, 365, "test.example.com"),
    }


def set_up(stack: QuorateStack, lab: Laboratory) -> None:
    for node in TWO:  # a node of the laboratory begins without a list of packages
        place = f"{lab.directory}/{node}/lib/dpkg"
        shutil.copytree(
            f"{lab.directory}/{HOME}/lib/dpkg" if node != HOME else "/var/lib/dpkg", place, dirs_exist_ok=True
        )
    lab.power_on()
    for node in TWO:
        lab.run(node, ["sh", "-c", PREPARE])
    stack.wait_until_online(lab)
    given = {"device": "/var/lib/shop/disk", "directory": "/var/lib/shop/mounted", "fstype": "none", "options": "bind"}
    group = f'<group id="web">{primitive("pages", "ocf:heartbeat:Filesystem", given)}{virtual_ip_primitive()}{nginx_primitive()}</group>'
    home = f'<rsc_location id="home" rsc="web" node="{HOME}" score="100"/>'
    stack.configure(
        lab,
        HOME,
        Configuration(
            properties=cluster_properties(TWO), resources=(fence_device_primitive(TWO), group), constraints=(home,)
        ),
    )
    stack.wait_until_running(lab, HOME, PARTS, timeout=300)


def findings(lab: Laboratory) -> list[str]:
    told = json.loads(lab.run(HOME, ["quorate", "drill", "--check", "--json"], check=False, timeout=600).stdout)
    return [f"{lack['node']}: {lack['text']}" for lack in told["lacks"]] + [
        f"not checked: {each}" for each in told["not_checked"]
    ]


def named(lab: Laboratory, defects: Sequence[Defect]) -> int:
    """How many of them are."""
    changed = " ".join(each.changed for each in defects)
    lab.run(
        STANDBY,
        ["sh", "-ec", "\n".join((f"tar -cPf {KEPT} /etc/hostname {changed}", *(each.plant for each in defects)))],
    )
    found = findings(lab)
    lab.run(STANDBY, ["sh", "-ec", "\n".join((f"tar -xpPf {KEPT}", *(each.mend for each in defects)))])
    count = 0
    for defect in defects:
        naming = [
            each for each in found if each.startswith(f"{STANDBY}:") and all(word in each for word in defect.named)
        ]
        print(f"{defect.name}: {naming[0] if naming else f'NOT NAMED in {found}'}", flush=True)
        count += bool(naming)
    return count


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.defects", description=__doc__)
    parser.add_argument("words", nargs="*", help="only defects with one of these in their name")
    words = parser.parse_args().words
    rounds = [[each for each in defects if not words or any(word in each.name for word in words)] for defects in ROUNDS]
    count = sum(map(len, rounds))
    stack = QuorateStack()
    if (
        problem := missing_prerequisite()
        or stack.missing_prerequisite()
        or ("" if os.path.exists(STATUS) else "The defects of packages are those of dpkg")
    ):
        print(problem, file=sys.stderr)
        return 1
    files = {
        "/etc/nginx/nginx.conf": (NGINX.replace("{node}", "up"), 0o644),
        "/etc/shop/sites/a.conf": ("gzip on;\n", 0o644),
    }
    with Laboratory(stack.plan(TWO, two_node=True, files=files | certificates())) as lab:
        set_up(stack, lab)
        lab.client_start(VIRTUAL_IP, every_ms=500)
        first, false_alarms = lab.await_answer(0, 60), findings(lab)
        found = sum(named(lab, defects) for defects in rounds if defects)
        false_alarms += findings(lab)
        server_was = lab.run(HOME, ["crm_failcount", "--query", "--resource", "server", "--quiet"]).stdout.strip()
        has_run = server_was == "0" and all(stack.running_resources(lab, HOME)[each] == {HOME} for each in PARTS)
        outage = lab.outage(first.ended_at)
    print(
        f"{found} of {count} defects were named. LocalizedText of the sound nodes, before and afterwards: {false_alarms or 'nothing'}"
    )
    print(
        f"The service {'ran' if has_run else 'DID NOT RUN'} on {HOME} all the time; longest time between two answers to a client that "
        f"asks twice a second: {outage.duration_ns / 1e9 if outage else 0.5:.1f} s; load {os.getloadavg()[1]:.0f}"
    )
    return 0 if found == count and has_run and not false_alarms else 1


if __name__ == "__main__":
    sys.exit(main())
