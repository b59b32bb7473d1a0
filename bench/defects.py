"""Check that `quorate drill --check` reports each defect of a standby node, and nothing on a healthy one.

`python -m bench.defects` injects a few defects at a time while the service keeps running, and prints the finding for
each. It exits with 1 if a defect is not reported. The service is a web server with a certificate, behind a virtual IP,
with its pages on a file system that moves with it.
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
# The defects change only what is private to the node: /etc, /var/lib, /var/log, and /usr/sbin, which is a file system
# of symlinks.
PREPARE = """\
set -e
mountpoint -q /usr/sbin
cp --remove-destination "$(readlink -f /usr/sbin/nginx)" /usr/sbin/nginx
rm -f /etc/systemd/system/multi-user.target.wants/nginx.service
echo 'shop:x:4711:4711::/nonexistent:/usr/sbin/nologin' >>/etc/passwd; echo 'shop:x:4711:' >>/etc/group
echo '10.77.0.50 orders-db' >>/etc/hosts
mkdir -p /var/log/shop /var/lib/shop/disk/htdocs /var/lib/shop/mounted /var/lib/shop-errors/public/html /var/lib/nginx
echo sorry >/var/lib/shop-errors/public/html/50x.html
ip route add default via 10.77.0.200
"""
BACKUP = "/run/kept"


class Defect(msgspec.Struct, frozen=True):
    """One defect of the standby node.

    - `inject` is the shell command that causes it.
    - `expected_words` must all appear in one finding.
    - `changed` lists the files that are restored afterwards.
    - `repair` is a shell command for any other cleanup.
    """

    name: str
    inject: str
    expected_words: tuple[str, ...]
    changed: str = ""
    repair: str = "true"


STATUS, PROGRAM, CERTIFICATE = "/var/lib/dpkg/status", "/usr/sbin/nginx", "/etc/shop/server.crt"
UNIT_LINK = "/etc/systemd/system/multi-user.target.wants/nginx.service"
ERROR_PAGE = "/var/lib/shop-errors/public/html/50x.html"
PORT_BLOCKER = (
    "import socket, time; s = socket.create_server(('', 443)); open('/run/taken', 'w').close(); time.sleep(3600)"
)
ROUNDS = (  # the defects of a round are injected together; `nginx -t` reports only its first error
    (
        Defect(
            "missing package",
            f"sed -i '/^Package: nginx$/,/^$/d' {STATUS}; rm {PROGRAM}",
            ("package nginx is not installed",),
            f"{STATUS} {PROGRAM}",
        ),
        Defect("missing user", "sed -i /^shop:/d /etc/passwd", ("no user shop",), "/etc/passwd"),
        Defect(
            "file in place of the mount point",
            "rmdir /var/lib/shop/mounted; touch /var/lib/shop/mounted",
            ("mount point /var/lib/shop/mounted",),
            repair="rm /var/lib/shop/mounted; mkdir /var/lib/shop/mounted",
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
            repair="ip route add default via 10.77.0.200",
        ),
        Defect("missing name", "sed -i /orders-db/d /etc/hosts", ("does not have the name orders-db",), "/etc/hosts"),
        Defect(
            "taken port",
            f'setsid /usr/bin/python3 -Ic "{PORT_BLOCKER}" >/dev/null 2>&1 & echo $! >/run/taker; '
            "until [ -e /run/taken ]; do sleep 0.2; done",
            ("port 443", "python3"),
            repair="kill $(cat /run/taker)",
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
            repair="mv /var/log/away /var/log/shop",
        ),
        Defect(
            "rule of the firewall",
            "nft 'add table inet f; add chain inet f c { type filter hook input priority 0; }; "
            "add rule inet f c tcp dport 443 drop'",
            ("dport 443 drop",),
            repair="nft delete table inet f",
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
            repair="umount /var/log/shop",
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
            repair="rm /etc/shop/sites/test.conf",
        ),
        Defect(
            "closed folder far above the pages",
            "chmod 700 /var/lib/shop-errors",
            ("/var/lib/shop-errors has the mode 0700",),
            repair="chmod 755 /var/lib/shop-errors",
        ),
        Defect("smaller packets", "ip link set eth0 mtu 1400", ("1400", "1500"), repair="ip link set eth0 mtu 1500"),
    ),
    (
        Defect(
            "address of the other node",
            "sed -i 's/listen 80;/listen 10.77.0.1:80;/' /etc/nginx/nginx.conf",
            ("10.77.0.1", f"belongs to {HOME}"),
            "/etc/nginx/nginx.conf",
        ),
        Defect(
            "unit enabled at boot",
            f"mkdir -p {os.path.dirname(UNIT_LINK)}; ln -s /lib/systemd/system/nginx.service {UNIT_LINK}",
            ("nginx.service", "boots"),
            repair=f"rm {UNIT_LINK}",
        ),
        Defect("empty data directory", f"rm {ERROR_PAGE}", (os.path.dirname(ERROR_PAGE), "no files"), ERROR_PAGE),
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
        begin, end = (datetime.fromtimestamp(time.time(), UTC) + timedelta(days=days) for days in (first_day, last_day))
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
    for node in TWO:  # a lab node starts without a dpkg database
        dpkg_directory = f"{lab.directory}/{node}/lib/dpkg"
        shutil.copytree(
            f"{lab.directory}/{HOME}/lib/dpkg" if node != HOME else "/var/lib/dpkg", dpkg_directory, dirs_exist_ok=True
        )
    lab.power_on()
    for node in TWO:
        lab.run(node, ["sh", "-c", PREPARE])
    stack.wait_until_online(lab)
    parameters = {
        "device": "/var/lib/shop/disk",
        "directory": "/var/lib/shop/mounted",
        "fstype": "none",
        "options": "bind",
    }
    group = (
        f'<group id="web">{primitive("pages", "ocf:heartbeat:Filesystem", parameters)}'
        f"{virtual_ip_primitive()}{nginx_primitive()}</group>"
    )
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
    report = json.loads(lab.run(HOME, ["quorate", "drill", "--check", "--json"], check=False, timeout=600).stdout)
    return [f"{lack['node']}: {lack['text']}" for lack in report["lacks"]] + [
        f"not checked: {item}" for item in report["not_checked"]
    ]


def count_reported(lab: Laboratory, defects: Sequence[Defect]) -> int:
    """Inject the defects, run the check, undo them, and return how many of them were reported."""
    changed = " ".join(defect.changed for defect in defects)
    lab.run(
        STANDBY,
        [
            "sh",
            "-ec",
            "\n".join((f"tar -cPf {BACKUP} /etc/hostname {changed}", *(defect.inject for defect in defects))),
        ],
    )
    reported = findings(lab)
    lab.run(STANDBY, ["sh", "-ec", "\n".join((f"tar -xpPf {BACKUP}", *(defect.repair for defect in defects)))])
    count = 0
    for defect in defects:
        matches = [
            line
            for line in reported
            if line.startswith(f"{STANDBY}:") and all(word in line for word in defect.expected_words)
        ]
        print(f"{defect.name}: {matches[0] if matches else f'NOT NAMED in {reported}'}", flush=True)
        count += bool(matches)
    return count


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.defects", description=__doc__)
    parser.add_argument("words", nargs="*", help="only defects with one of these in their name")
    words = parser.parse_args().words
    rounds = [
        [defect for defect in defects if not words or any(word in defect.name for word in words)] for defects in ROUNDS
    ]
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
        reported = sum(count_reported(lab, defects) for defects in rounds if defects)
        false_alarms += findings(lab)
        fail_count = lab.run(HOME, ["crm_failcount", "--query", "--resource", "server", "--quiet"]).stdout.strip()
        has_run = fail_count == "0" and all(stack.running_resources(lab, HOME)[part] == {HOME} for part in PARTS)
        outage = lab.outage(first.ended_at)
    print(
        f"{reported} of {count} defects were named. Findings on the healthy nodes, before and afterwards: {false_alarms or 'nothing'}"
    )
    print(
        f"The service {'ran' if has_run else 'DID NOT RUN'} on {HOME} all the time; longest time between two answers to a client that "
        f"asks twice a second: {outage.duration_ns / 1e9 if outage else 0.5:.1f} s; load {os.getloadavg()[1]:.0f}"
    )
    return 0 if reported == count and has_run and not false_alarms else 1


if __name__ == "__main__":
    sys.exit(main())
