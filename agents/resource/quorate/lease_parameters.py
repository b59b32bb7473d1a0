"""The parameters of ocf:quorate:lock, the deadlines that follow from them, and this node's name at the lock service."""

import os
import subprocess
from urllib.parse import urlsplit

from ocf_contract import CONFIGURED, Failure, parameter

PPM = 1_000_000


class Configuration:
    """The validated parameters. The constructor raises Failure if one is invalid."""

    def __init__(self):
        self.resource = os.environ.get("OCF_RESOURCE_INSTANCE", "lock")
        self.url = parameter("url")
        try:
            self.parts = urlsplit(self.url)
            self.port = self.parts.port
        except ValueError:
            raise Failure(CONFIGURED, f"url={self.url!r} is no address") from None
        if (
            self.parts.scheme not in ("http", "https")
            or not self.parts.hostname
            or self.parts.query
            or self.parts.username
        ):
            raise Failure(CONFIGURED, f"url={self.url!r} is no address: write https://HOST:PORT")
        self.lock = parameter("lock", "default")
        self.interface = self.one_of("interface", ("json", "plain"))
        self.on_loss = self.one_of("on_loss", ("nothing", "reboot", "poweroff"))
        self.client = parameter("client")
        insecure = parameter("insecure", "false").lower() in ("true", "yes", "on", "1")
        if self.interface == "json" and self.parts.scheme == "http" and not insecure:
            raise Failure(
                CONFIGURED, f"{self.url} is not https: the token could be read on the way; insecure=true accepts that"
            )
        self.lease_ms = self.number("lease_ms", 8000, 100, 3_600_000)
        self.interval_ms = self.number("interval_ms", 1000, 10, 3_600_000)
        self.timeout_ms = self.number("timeout_ms", 1000, 10, 3_600_000)
        self.stop_ms = self.number("stop_ms", 2000, 0, 3_600_000)
        self.notice_ms = self.number("notice_ms", 1500, 0, 3_600_000)
        self.drift_ppm = self.number("drift_ppm", 10_000, 0, 499_999)
        self.usable_ms = self.lease_ms * (PPM - self.drift_ppm) // PPM
        self.give_up_ms = self.usable_ms - self.stop_ms - self.notice_ms
        if self.give_up_ms < self.interval_ms + self.timeout_ms:
            needed = self.interval_ms + self.timeout_ms + self.notice_ms + self.stop_ms
            raise Failure(
                CONFIGURED,
                f"the lease of {self.lease_ms} ms is too short: renewing ({self.interval_ms} ms and {self.timeout_ms} ms time-out), "
                f"noticing ({self.notice_ms} ms) and the slowest stop ({self.stop_ms} ms) take {needed} ms; "
                f"make lease_ms {-(-needed * PPM // (PPM - self.drift_ppm))} or more, or the stop faster",
            )
        self.token_file = parameter("token_file", "/etc/quorate/arbiter.token")
        self.ca_file = parameter("ca_file")

    @staticmethod
    def one_of(name, values):
        value = parameter(name, values[0])
        if value not in values:
            raise Failure(CONFIGURED, f"{name}={value!r}: {', '.join(values)}")
        return value

    @staticmethod
    def number(name, default, low, high):
        text = parameter(name, str(default))
        if not text.isdigit() or not low <= int(text) <= high:
            raise Failure(CONFIGURED, f"{name}={text!r}: a number from {low} to {high}")
        return int(text)

    def state_path(self):
        directory = os.environ.get("HA_RSCTMP") or "/run/resource-agents"
        os.makedirs(directory, mode=0o755, exist_ok=True)
        return os.path.join(
            directory, "quorate-lock-" + "".join(c if c.isalnum() or c in "-_." else "_" for c in self.resource)
        )


def node_name():
    name = parameter("CRM_meta_on_node")
    if not name:
        try:
            name = subprocess.run(
                ["crm_node", "-n"], capture_output=True, text=True, timeout=10, check=False
            ).stdout.strip()
        except (OSError, subprocess.TimeoutExpired):
            pass
    return name or os.uname().nodename


def own_name(names):
    """Return this node's client name from `NODE:NAME;...`.

    The names must differ: two nodes with the same name would count as one holder, and both would have the lock.
    """
    node = node_name()
    pairs = [pair.partition(":") for pair in names.replace(",", ";").split(";") if pair.strip()]
    if any(not name.strip() for _, _, name in pairs) or len({name.strip() for _, _, name in pairs}) < len(pairs):
        raise Failure(CONFIGURED, f"client={names!r}: give each node a name of its own, as n1:web-a;n2:web-b")
    matches = [name.strip() for pair_node, _, name in pairs if pair_node.strip() == node]
    if not matches:
        raise Failure(CONFIGURED, f"client={names!r}: has no name for {node}; add {node}:NAME")
    return matches[0]
