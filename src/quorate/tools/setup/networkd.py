"""Check whether systemd-networkd would remove virtual IPs (floating IPs).

When networkd starts, it deletes all addresses that are not in its own files. That includes the addresses that the
cluster has added, and it can happen at any time, because needrestart and `netplan apply` restart networkd.
`KeepConfiguration=static` preserves the addresses, except those with `preferred_lft`, and not all routes. That takes
`KeepConfiguration=yes`, which is advised only without DHCP: it ignores the end of a lease.

Sources: systemd.network(5), and networkd's state files, which name the network file of each interface.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path

from quorate.base.optional_files import read_text_or_empty
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.sentences import say, with_remedy
from quorate.model.values import is_true

ROOT = Path("/")
_LINK_STATE_DIR = "run/systemd/netif/links"
_NETWORK_FILE_DIRS = tuple(f"{top}/systemd/network" for top in ("etc", "run", "usr/local/lib", "usr/lib", "lib"))
_FILE_BYTES_MAX = 64 * 1024


def examine_networkd() -> Iterator[MachineProblem]:
    """Yield a problem for each network file in use that would let networkd remove virtual IPs."""
    for name in sorted({_network_file_name(link) for link in _children(ROOT / _LINK_STATE_DIR)} - {""}):
        if _keeps_foreign_addresses(name):
            continue
        drop_in = f"/etc/systemd/network/{name}.d/keep.conf"
        uses_dhcp = _uses_dhcp(name)
        value = "static" if uses_dhcp else "yes"
        remedy = say("machine.keep-addresses") if uses_dhcp else say("machine.keep-all-addresses")
        message = with_remedy(say("machine.drops-addresses", name=name), remedy)
        fix_commands = (
            f"mkdir -p {shlex.quote(str(Path(drop_in).parent))}",
            f"printf '[Network]\\nKeepConfiguration={value}\\n' >{shlex.quote(drop_in)}",
        )
        yield MachineProblem(is_fatal=False, place="systemd-networkd", localized_message=message, lines=fix_commands)


def _uses_dhcp(name: str) -> bool:
    setting = _setting(name, "DHCP")
    return setting not in ("", "f", "none") and is_true(setting, default=True)  # It may also name a protocol.


def _network_file_name(link_state_file: Path) -> str:
    """Return the name of the file through which networkd manages an interface, or "" if the interface is unmanaged."""
    link_state = dict(
        line.partition("=")[::2] for line in read_text_or_empty(link_state_file, _FILE_BYTES_MAX).splitlines()
    )
    return (
        Path(link_state.get("NETWORK_FILE", "")).name
        if link_state.get("ADMIN_STATE") in ("configured", "configuring")
        else ""
    )


def _keeps_foreign_addresses(name: str) -> bool:
    """Return whether a network file tells networkd to keep addresses that other programs added."""
    setting = _setting(name, "KeepConfiguration")
    return setting in ("static", "t") or is_true(setting)


def _setting(name: str, wanted_key: str) -> str:
    """Return the value of a key in a network file, in lower case, or "".

    The file and its drop-ins are read in order, and the last setting wins. A drop-in overrides those with the same name
    in later directories.
    """
    main_file = next((path for directory in _NETWORK_FILE_DIRS if (path := ROOT / directory / name).exists()), None)
    drop_ins: dict[str, Path] = {}
    for directory in _NETWORK_FILE_DIRS:
        for path in _children(ROOT / directory / f"{name}.d"):
            if path.suffix == ".conf":
                drop_ins.setdefault(path.name, path)
    setting = ""
    for path in (*((main_file,) if main_file else ()), *(drop_ins[key] for key in sorted(drop_ins))):
        for line in read_text_or_empty(path, _FILE_BYTES_MAX).splitlines():
            key, _, value = line.partition("=")
            if key.strip() == wanted_key:
                setting = value.strip().lower()
    return setting


def _children(directory: Path) -> list[Path]:
    try:
        return list(directory.iterdir())
    except OSError:
        return []
