"""The checks of `quorate doctor` on the local machine: NICs, time zone, cgroups, automatic updaters and quorate's
key-value store.

Each check yields `MachineProblem`s. `localized_message` holds the message, and `lines` holds shell commands that fix
the problem.
"""

from __future__ import annotations

import ipaddress
import os
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, TypedDict

from quorate.base import kernel, watchdog_sysfs
from quorate.base.checks.programs import NotChecked, run
from quorate.base.optional_files import read_text_or_empty
from quorate.diagnosis.doctor import NetworkInterface
from quorate.model.dates.zones import LOCALTIME_FILE, ZONEINFO_DIRECTORY, find_zone
from quorate.model.encoding.untrusted import decode_json
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.settings import Settings
from quorate.model.store.requests import job_message, stranded_message
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import is_true

from ..failure import CommandFailed
from ..store import patroni
from ..store.client import StoreConnection, StoreUnreachable

_IP_TIMEOUT_SECONDS = 5
_STACKED_KINDS = ("vlan", "macvlan", "ipvlan")  # interfaces that share the NIC below them
_AGGREGATED_KINDS = ("bond", "team")  # interfaces that combine several links


def local_interfaces() -> dict[str, NetworkInterface]:
    """Return this machine's network interfaces by IP address. The result is empty if `ip` cannot be run."""
    try:
        return parse_interfaces(
            decode_json(run(["ip", "-details", "-json", "address"], seconds=_IP_TIMEOUT_SECONDS).data)
        )
    except (NotChecked, ValueError):
        return {}


def parse_interfaces(interfaces: list[dict[str, Any]]) -> dict[str, NetworkInterface]:
    """Convert the output of `ip -details -json address` to interfaces by IP address."""
    by_name = {str(interface.get("ifname")): interface for interface in interfaces}
    by_address: dict[str, NetworkInterface] = {}
    for name, interface in by_name.items():
        for address in interface.get("addr_info", ()):
            ip_address, prefix_length = address.get("local"), address.get("prefixlen")
            if ip_address is None or prefix_length is None:
                continue
            network = str(ipaddress.ip_network(f"{ip_address}/{prefix_length}", strict=False))
            by_address[str(ipaddress.ip_address(ip_address))] = NetworkInterface(
                interface=name, network=network, underlying_nic=_underlying_nic(by_name, name)
            )
    return by_address


def _underlying_nic(by_name: Mapping[str, dict[str, Any]], name: str) -> str:
    """Return the NIC that underlies an interface, or "" if it is a bond or team, or is not visible here."""
    for _ in by_name:
        kind = by_name[name].get("linkinfo", {}).get("info_kind", "")
        if kind in _AGGREGATED_KINDS:
            return ""
        if kind not in _STACKED_KINDS:
            return name
        name = str(by_name[name].get("link"))
        if name not in by_name:
            return ""
    return ""


class ZoneFacts(TypedDict):
    """The name and the UTC offsets of a time zone."""

    zone: str
    utc_offsets: tuple[int, ...]


def local_zone_facts(tz_variable: str | None) -> ZoneFacts:
    """Return the facts about this machine's time zone. `tz_variable` is the daemons' TZ, or None if it is not set."""
    zone, now = find_zone(tz_variable, _read_bytes), int(time.time())
    name = os.path.realpath(LOCALTIME_FILE).partition(f"{ZONEINFO_DIRECTORY}/")[2] if tz_variable is None else zone.name
    return ZoneFacts(zone=name or _format_offset(zone.offset(now)), utc_offsets=zone.sample_offsets(now))


def _read_bytes(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _format_offset(offset: int) -> str:
    minutes = abs(offset) // 60
    return f"UTC{'-' if offset < 0 else '+'}{minutes // 60:02}:{minutes % 60:02}"


def watchdog_identity(settings: Settings) -> str:
    """Return the name that the driver of the configured watchdog reports, or "". A missing device is reported by
    `quorate check`.
    """
    device = Path(settings.watchdog.device)
    try:
        device_number = device.stat().st_rdev if device.is_char_device() else 0
    except OSError:
        return ""
    return watchdog_sysfs.read_limits(watchdog_sysfs.find_directory(device_number)).identity if device_number else ""


# Whether services can have their own cgroups on this machine. Without them quorate knows only the main process of each
# service.


CGROUPS_CODE = "no-service-groups"
_MOUNTS = Path("/proc/self/mountinfo")


def cgroup_problems(mounts: Path = _MOUNTS) -> Iterator[MachineProblem]:
    """Yield a problem if this running node has no writable cgroup2 mount. Yield nothing if the mounts cannot be read."""
    try:
        lines = kernel.read_lines(mounts)
    except OSError:
        return
    cgroup_mounts = [line.partition(" - ") for line in lines if " - cgroup2 " in line]
    if any(_is_writable(mount_fields, fs_fields) for mount_fields, _, fs_fields in cgroup_mounts):
        return
    description = say("machine.groups-read-only") if cgroup_mounts else say("machine.no-groups")
    yield MachineProblem(
        code=CGROUPS_CODE,
        place="/sys/fs/cgroup",
        localized_message=with_remedy(description, say("machine.mount-groups")),
        is_fatal=False,
    )


def _is_writable(mount_fields: str, fs_fields: str) -> bool:
    """Return whether a mount is writable, given the parts of its mountinfo line before and after " - ".

    See proc_pid_mountinfo(5): the mount options are the sixth field, and the file system's options are the last.
    """
    fields = mount_fields.split(" ")
    options = fields[5].split(",") if len(fields) > 5 else []
    return "ro" not in options and "ro" not in fs_fields.split(" ")[-1].split(",")


# Other programs that patch this machine, and whether they respect the cluster: needrestart, unattended-upgrades,
# dnf-automatic.


ROOT = Path("/")
# The shortest acceptable InhibitDelayMaxSec. Nodes reboot one at a time, so logind must be able to delay this node's
# reboot until another node has finished its own.
INHIBIT_DELAY_SECONDS_MIN = 600
# sorts after the drop-in of unattended-upgrades, which sets 30 s
LOGIND_DROP_IN = "/etc/systemd/logind.conf.d/zz-quorate.conf"
# later directories override files of the same name
_LOGIND_DIRECTORIES = ("usr/lib/systemd", "lib/systemd", "run/systemd", "etc/systemd")
_APT_REBOOTS = lazy_pattern(r'(?mi)^\s*Unattended-Upgrade::Automatic-Reboot\s+"(\w*)"')
_DNF_REBOOTS = lazy_pattern(r"(?m)^\s*reboot\s*=\s*when-")
_INHIBIT_DELAY = lazy_pattern(r"(?m)^\s*InhibitDelayMaxSec\s*=\s*(.*?)\s*$")
_TIME_SPAN = lazy_pattern(r"(\d+)\s*([a-z]*)")
_SECONDS_BY_UNIT = {
    "": 1,
    "s": 1,
    "sec": 1,
    "m": 60,
    "min": 60,
    "minutes": 60,
    "h": 3600,
    "hr": 3600,
    "hour": 3600,
    "hours": 3600,
}
_BYTES_MAX = 256 * 1024


def patching_problems() -> Iterator[MachineProblem]:
    """Yield a problem for each updater that would restart quorate or reboot this node without regard to the cluster."""
    if (ROOT / "usr/sbin/needrestart").exists() and not os.access(
        ROOT / "etc/needrestart/restart.d/quorate.service", os.X_OK
    ):
        message = with_remedy(say("machine.needrestart-restarts"), say("machine.let-it-reload"))
        yield MachineProblem(is_fatal=False, place="needrestart", localized_message=message, lines=("quorate setup",))
    if _DNF_REBOOTS.search(read_text_or_empty(ROOT / "etc/dnf/automatic.conf", _BYTES_MAX)):
        yield MachineProblem(
            is_fatal=False,
            place="dnf-automatic",
            localized_message=with_remedy(say("machine.dnf-reboots"), say("machine.reboot-never")),
        )
    if not _has_automatic_reboot():
        return
    if (seconds := _inhibit_delay_seconds()) < INHIBIT_DELAY_SECONDS_MIN:
        commands = (
            f"mkdir -p {Path(LOGIND_DROP_IN).parent}",
            f"printf '[Login]\\nInhibitDelayMaxSec=30min\\n' >{LOGIND_DROP_IN}",
            "systemctl kill --signal=HUP systemd-logind",
        )
        message = with_remedy(say("machine.reboots-at-once", seconds=seconds), say("machine.let-reboots-wait"))
        yield MachineProblem(is_fatal=False, place="unattended-upgrades", localized_message=message, lines=commands)
    if (ROOT / "run/systemd/system").is_dir() and not (
        ROOT / "run/systemd/units/invocation:quorate-updater.service"
    ).is_symlink():
        message = with_remedy(say("machine.no-updater"), say("machine.let-reboots-wait"))
        yield MachineProblem(
            is_fatal=False,
            place="unattended-upgrades",
            localized_message=message,
            lines=("systemctl start quorate-updater",),
        )


def _has_automatic_reboot() -> bool:
    files = [*sorted(ROOT.glob("etc/apt/apt.conf.d/*")), ROOT / "etc/apt/apt.conf"]
    values = [
        value
        for path in files
        if path.suffix in ("", ".conf")
        for value in _APT_REBOOTS.findall(read_text_or_empty(path, _BYTES_MAX))
    ]
    return (ROOT / "usr/bin/unattended-upgrade").exists() and bool(values) and is_true(values[-1])


def _inhibit_delay_seconds() -> int:
    """Return how long logind waits for an inhibitor lock (InhibitDelayMaxSec). The last setting wins."""
    drop_ins = {
        path.name: path for directory in _LOGIND_DIRECTORIES for path in (ROOT / directory).glob("logind.conf.d/*.conf")
    }
    files = (ROOT / "etc/systemd/logind.conf", *(drop_ins[name] for name in sorted(drop_ins)))
    value = ["5", *(value for path in files for value in _INHIBIT_DELAY.findall(read_text_or_empty(path, _BYTES_MAX)))][
        -1
    ]
    return (
        INHIBIT_DELAY_SECONDS_MIN
        if value == "infinity"
        else sum(int(count[:9]) * _SECONDS_BY_UNIT.get(unit, 0) for count, unit in _TIME_SPAN.findall(value))
    )


# quorate has a replicated key-value store, which Patroni can use in place of etcd. Three problems need an operator: the
# store refuses requests ("is closed"), it has moved discarded values to a file, or Patroni's retry timeout is too
# short.


STORE_CODE = "store-trouble"
STORE_TIMEOUT_SECONDS = 2.0
# The least `retry_timeout` that Patroni needs. `quorate reload` briefly interrupts the store twice.
PATRONI_RETRY_TIMEOUT_SECONDS_MIN = 5
# Reasons for a closed store that are not reported here, because the cluster status explains them better.
UNREPORTED_STORE_CLOSED_REASONS = (
    "",
    "not-off",  # the other node is not yet known to be off
    "no-right",  # this partition may not fail over yet
    "meeting",  # the two stores are still synchronising
    "starting",
    "leaving",
    "slow",
    "too-many",
)


def store_problems(settings: Settings) -> Iterator[MachineProblem]:
    """Yield the problems with the store of a running node."""
    if settings.node not in settings.store.nodes:
        return
    try:
        with StoreConnection({"QUORATE_RUN": settings.run_dir}, timeout_seconds=STORE_TIMEOUT_SECONDS) as connection:
            store_status, databases = connection.query_state(), patroni.patroni_clusters(connection)
    except StoreUnreachable:
        yield _store_problem(with_remedy(say("store.silent"), say("store.see-log")))
        return
    except CommandFailed:
        return  # the caller lacks permission; root will see any problem
    if store_status.why not in UNREPORTED_STORE_CLOSED_REASONS:
        yield _store_problem(say(f"store.{store_status.why}", node=store_status.other))
    for path in store_status.kept:  # the files with values that were set aside
        yield _store_problem(with_remedy(say("store.values-aside", path=path), say("store.look-and-delete", path=path)))
    for name, job in store_status.jobs.items():
        if job.has_command_exited:
            yield _store_problem(with_remedy(job_message(name, job), say("store.stop-processes")), "claim-still-held")
    if store_status.stranded_claims:
        yield _store_problem(stranded_message(store_status.other, store_status.stranded_claims), "claim-still-held")
    for scope, database in databases.items():
        if database.retry_timeout < PATRONI_RETRY_TIMEOUT_SECONDS_MIN:
            description = say("store.impatient", scope=scope, seconds=f"{database.retry_timeout:g}")
            yield _store_problem(
                with_remedy(description, say("store.be-patient", seconds=PATRONI_RETRY_TIMEOUT_SECONDS_MIN)),
                "store-impatient",
            )


def _store_problem(message: LocalizedText, code: str = STORE_CODE) -> MachineProblem:
    return MachineProblem(code=code, place="[store]", localized_message=message, is_fatal=False)
