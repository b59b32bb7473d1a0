"""The checks of `quorate doctor` on the local machine: NICs, time zone, cgroups, automatic updaters and quorate's
key-value store.
"""

from __future__ import annotations

import ipaddress
import os
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, TypedDict

from quorate.base import kernel
from quorate.checks.programs import NotChecked, run
from quorate.core.doctor import Card
from quorate.model import watchdog_driver
from quorate.model.messages.courier import MachineProblem
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say, with_remedy
from quorate.model.settings import Settings
from quorate.model.untrusted import decode_json
from quorate.model.values import is_true
from quorate.model.zones import DIRECTORY, LOCAL_FILE, find_zone

from ..failure import CommandFailed
from ..store import patroni
from ..store.client import Absent, StoreConnection

# Which interface and which NIC has each address, according to `ip`. The result is empty if `ip` cannot be run.


_SECONDS = 5
_ABOVE = ("vlan", "macvlan", "ipvlan")  # interfaces that share the NIC below them
_SEVERAL = ("bond", "team")  # interfaces that combine several links


def own_cards() -> dict[str, Card]:
    """Return this machine's network interfaces by IP address."""
    try:
        return parse_cards(decode_json(run(["ip", "-details", "-json", "address"], seconds=_SECONDS).data))
    except (NotChecked, ValueError):
        return {}


def parse_cards(interfaces: list[dict[str, Any]]) -> dict[str, Card]:
    """Convert the output of `ip -details -json address` to interfaces by IP address."""
    by_name = {str(each.get("ifname")): each for each in interfaces}
    found: dict[str, Card] = {}
    for name, each in by_name.items():
        for address in each.get("addr_info", ()):
            local, length = address.get("local"), address.get("prefixlen")
            if local is None or length is None:
                continue
            network = str(ipaddress.ip_network(f"{local}/{length}", strict=False))
            found[str(ipaddress.ip_address(local))] = Card(
                interface=name, network=network, carrier=_carrier(by_name, name)
            )
    return found


def _carrier(by_name: Mapping[str, dict[str, Any]], name: str) -> str:
    """Return the NIC that underlies an interface, or "" if it is a bond or team, or is not visible here."""
    for _ in by_name:
        kind = by_name[name].get("linkinfo", {}).get("info_kind", "")
        if kind in _SEVERAL:
            return ""
        if kind not in _ABOVE:
            return name
        name = str(by_name[name].get("link"))
        if name not in by_name:
            return ""
    return ""


class ZoneFacts(TypedDict):
    """The name and the UTC offsets of a time zone."""

    zone: str
    offsets: tuple[int, ...]


def own_zone(variable: str | None) -> ZoneFacts:
    """Return the facts about this machine's time zone. `variable` is the daemons' TZ, or None if it is not set."""
    found, now = find_zone(variable, _read), int(time.time())
    name = os.path.realpath(LOCAL_FILE).partition(f"{DIRECTORY}/")[2] if variable is None else found.name
    return ZoneFacts(zone=name or _offset_text(found.offset(now)), offsets=found.offsets(now))


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _offset_text(offset: int) -> str:
    minutes = abs(offset) // 60
    return f"UTC{'-' if offset < 0 else '+'}{minutes // 60:02}:{minutes % 60:02}"


_HYPERVISOR_FLAG = lazy_pattern(r"(?m)^flags\s*:.*\bhypervisor\b")
_VIRTUAL_PRODUCT = lazy_pattern(r"QEMU|KVM|VMware|VirtualBox|Virtual Machine|OpenStack|Google Compute Engine|Parallels")


def is_virtual(root: Path = Path("/")) -> bool:
    """Return whether this machine is known to be virtual: by the CPU's flag on x86, else by the firmware's names."""
    names = " ".join(_text(root / "sys/class/dmi/id" / name) for name in ("sys_vendor", "product_name"))
    return bool(_HYPERVISOR_FLAG.search(_text(root / "proc/cpuinfo")) or _VIRTUAL_PRODUCT.search(names))


def watchdog_identity(settings: Settings) -> str:
    """Return the name that the driver of the configured watchdog reports, or "". A missing device is reported by `quorate check`."""
    device = Path(settings.watchdog.device)
    try:
        number = device.stat().st_rdev if device.is_char_device() else 0
    except OSError:
        return ""
    return (
        _text(Path(watchdog_driver.directory(os.major(number), os.minor(number))) / "identity").strip()
        if number
        else ""
    )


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
    found = [line.partition(" - ") for line in lines if " - cgroup2 " in line]
    if any(_is_writable(before, behind) for before, _, behind in found):
        return
    what = say("machine.groups-read-only") if found else say("machine.no-groups")
    yield MachineProblem(
        code=CGROUPS_CODE, place="/sys/fs/cgroup", said=with_remedy(what, say("machine.mount-groups")), fatal=False
    )


def _is_writable(before: str, behind: str) -> bool:
    """Return whether a mount is writable, given the parts of its mountinfo line before and after " - ".

    See proc_pid_mountinfo(5): the mount options are the sixth field, and the file system's options are the last.
    """
    fields = before.split(" ")
    options = fields[5].split(",") if len(fields) > 5 else []
    return "ro" not in options and "ro" not in behind.split(" ")[-1].split(",")


# Other programs that patch this machine, and whether they respect the cluster: needrestart, unattended-upgrades,
# dnf-automatic.


ROOT = Path("/")
DELAY_SECONDS_MIN = 600  # long enough for another node to reboot
# sorts after the drop-in of unattended-upgrades, which sets 30 s
DROP_IN = "/etc/systemd/logind.conf.d/zz-quorate.conf"
# later directories override files of the same name
_LOGIND = ("usr/lib/systemd", "lib/systemd", "run/systemd", "etc/systemd")
_APT_REBOOTS = lazy_pattern(r'(?mi)^\s*Unattended-Upgrade::Automatic-Reboot\s+"(\w*)"')
_DNF_REBOOTS = lazy_pattern(r"(?m)^\s*reboot\s*=\s*when-")
_DELAY = lazy_pattern(r"(?m)^\s*InhibitDelayMaxSec\s*=\s*(.*?)\s*$")
_SPAN = lazy_pattern(r"(\d+)\s*([a-z]*)")
_UNITS = {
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
        said = with_remedy(say("machine.needrestart-restarts"), say("machine.let-it-reload"))
        yield MachineProblem(fatal=False, place="needrestart", said=said, lines=("quorate setup",))
    if _DNF_REBOOTS.search(_text(ROOT / "etc/dnf/automatic.conf")):
        yield MachineProblem(
            fatal=False,
            place="dnf-automatic",
            said=with_remedy(say("machine.dnf-reboots"), say("machine.reboot-never")),
        )
    if not _reboots_by_itself():
        return
    if (seconds := _delay_seconds()) < DELAY_SECONDS_MIN:
        lines = (
            f"mkdir -p {Path(DROP_IN).parent}",
            f"printf '[Login]\\nInhibitDelayMaxSec=30min\\n' >{DROP_IN}",
            "systemctl kill --signal=HUP systemd-logind",
        )
        said = with_remedy(say("machine.reboots-at-once", seconds=seconds), say("machine.let-reboots-wait"))
        yield MachineProblem(fatal=False, place="unattended-upgrades", said=said, lines=lines)
    if (ROOT / "run/systemd/system").is_dir() and not (
        ROOT / "run/systemd/units/invocation:quorate-updater.service"
    ).is_symlink():
        said = with_remedy(say("machine.no-updater"), say("machine.let-reboots-wait"))
        yield MachineProblem(
            fatal=False, place="unattended-upgrades", said=said, lines=("systemctl start quorate-updater",)
        )


def _reboots_by_itself() -> bool:
    files = [*sorted(ROOT.glob("etc/apt/apt.conf.d/*")), ROOT / "etc/apt/apt.conf"]
    words = [word for path in files if path.suffix in ("", ".conf") for word in _APT_REBOOTS.findall(_text(path))]
    return (ROOT / "usr/bin/unattended-upgrade").exists() and bool(words) and is_true(words[-1])


def _delay_seconds() -> int:
    """Return how long logind waits for an inhibitor lock (InhibitDelayMaxSec). The last setting wins."""
    drop_ins = {path.name: path for each in _LOGIND for path in (ROOT / each).glob("logind.conf.d/*.conf")}
    files = (ROOT / "etc/systemd/logind.conf", *(drop_ins[name] for name in sorted(drop_ins)))
    word = ["5", *(word for path in files for word in _DELAY.findall(_text(path)))][-1]
    return (
        DELAY_SECONDS_MIN
        if word == "infinity"
        else sum(int(count[:9]) * _UNITS.get(unit, 0) for count, unit in _SPAN.findall(word))
    )


def _text(path: Path) -> str:
    try:
        with open(path, errors="replace") as file:
            return file.read(_BYTES_MAX)
    except OSError:
        return ""


# Problems of this node's key-value store that need an operator: why it stays closed, values that were set aside as no
# longer valid, and a Patroni whose retry timeout is too short.


STORE_CODE = "store-trouble"
STORE_SECONDS = 2.0
RETRY_SECONDS_MIN = 5  # `quorate reload` takes the node out of the store's group twice
PASSING = (
    "",
    "not-off",
    "no-right",
    "meeting",
    "starting",
    "leaving",
    "slow",
    "too-many",
)  # reasons for a closed store that the cluster's own status explains better


def store_problems(settings: Settings) -> Iterator[MachineProblem]:
    """Yield the problems with the store of a running node."""
    if settings.node not in settings.store.nodes:
        return
    try:
        with StoreConnection({"QUORATE_RUN": settings.run_dir}, seconds=STORE_SECONDS) as connection:
            looks, databases = connection.looks(), patroni.databases(connection)
    except Absent:
        yield _store_problem(with_remedy(say("store.silent"), say("store.see-log")))
        return
    except CommandFailed:
        return  # the caller lacks permission; root will see any problem
    if looks.why not in PASSING:
        yield _store_problem(say(f"store.{looks.why}", node=looks.other))
    for path in looks.kept:
        yield _store_problem(with_remedy(say("store.values-aside", path=path), say("store.look-and-delete", path=path)))
    for scope, database in databases.items():
        if database.retry_timeout < RETRY_SECONDS_MIN:
            what = say("store.impatient", scope=scope, seconds=f"{database.retry_timeout:g}")
            yield _store_problem(
                with_remedy(what, say("store.be-patient", seconds=RETRY_SECONDS_MIN)), "store-impatient"
            )


def _store_problem(said: Said, code: str = STORE_CODE) -> MachineProblem:
    return MachineProblem(code=code, place="[store]", said=said, fatal=False)
