"""`ocf:quorate:address` as a program, for clones, remote nodes and commands such as `crm_resource --force-start`.

No process stays behind to watch the network or to hear a rival. So the address is only added and announced, as
IPaddr2 does it. The agent's file prints the metadata itself, and starts this module for the other actions.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Mapping
from contextlib import closing

from quorate.base.shortages import RETRY_SECONDS
from quorate.core.addresses.interface import SendPacket
from quorate.host import clock, places
from quorate.model.addresses.parameters import (
    AddressParameterError,
    AddressParameters,
    parse_address_parameters,
    parse_stock_parameters,
)
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_CONFIGURED, OCF_NOT_RUNNING, OCF_OK, OCF_UNIMPLEMENTED
from quorate.model.settings import SettingsError

from .local import AddressError, KernelUnreadable, LocalAddresses, heartbeat_addresses
from .wire import PacketSender

_PARAMETER_PREFIX = "OCF_RESKEY_"
_ANNOUNCING_S_MAX = 5.0  # The start waits for its announcements, and must end well within its timeout.
_DEFAULT_TIMEOUT_MS = 20_000


def run_action(action: str, values: Mapping[str, str], addresses: LocalAddresses) -> int:
    """Execute an action, and return its OCF exit code. Raises AddressParameterError and AddressError."""
    if action == "stop":
        # A mistake in another parameter must neither fail the stop nor leave the address behind.
        if (parameters := parse_stock_parameters(values)) is not None:
            _refresh(addresses, parameters, values)
            addresses.remove(parameters)
        return OCF_OK
    if action not in ("start", "monitor", "status", "validate-all"):
        return OCF_UNIMPLEMENTED
    parameters = parse_address_parameters(values)
    addresses.check_movable(parameters)
    if action == "validate-all":
        return OCF_OK
    _refresh(addresses, parameters, values)
    if action == "start":
        addresses.add(parameters)
        _announce(parameters, parameters.announcement_count, addresses)
    elif not addresses.observe(parameters).is_present:
        return OCF_NOT_RUNNING
    elif values.get("CRM_meta_interval", "0") != "0":
        _announce(parameters, parameters.refresh_count, addresses)
    return OCF_OK


def _refresh(addresses: LocalAddresses, parameters: AddressParameters, values: Mapping[str, str]) -> None:
    """Try to read the kernel's state for most of the action's timeout. The rest is left for reporting the reason."""
    timeout = values.get("CRM_meta_timeout", "")
    deadline = clock.now() + (int(timeout) if timeout.isdecimal() else _DEFAULT_TIMEOUT_MS) * MILLISECOND * 3 // 4
    while True:
        try:
            addresses.refresh(parameters)
            return
        except KernelUnreadable:
            if clock.now() >= deadline:
                raise
        time.sleep(RETRY_SECONDS)


def _announce(parameters: AddressParameters, count: int, addresses: LocalAddresses) -> None:
    packet = SendPacket(nic=addresses.observe(parameters).nic, ip=parameters.ip, kind="announcement")
    interval_s = parameters.announcement_interval_ms / 1000
    with closing(PacketSender(addresses)) as sender:
        for number in range(count):
            if number * interval_s > _ANNOUNCING_S_MAX:
                return
            time.sleep(interval_s if number else 0)
            try:
                sender.send(packet)
            except OSError as error:  # The address works, and the neighbours find it when their caches expire.
                print(f"Cannot announce {packet.ip} on {packet.nic}: {error.strerror}", file=sys.stderr)
                return


def _protected_ips() -> frozenset[str]:
    try:
        return heartbeat_addresses(places.load_settings(places.config_path(None)))
    except (SettingsError, places.PlaceError):
        return frozenset()  # A remote node has no quorate.toml and no heartbeats.


def main(arguments: list[str]) -> int:
    values = {
        name.removeprefix(_PARAMETER_PREFIX): value
        for name, value in os.environ.items()
        if name.startswith(_PARAMETER_PREFIX)
    }
    try:
        return run_action(arguments[0] if arguments else "", values, LocalAddresses(_protected_ips()))
    except (AddressParameterError, AddressError) as error:
        print(f"ocf-exit-reason:{error}", file=sys.stderr)
        return OCF_NOT_CONFIGURED if isinstance(error, AddressParameterError) else OCF_ERROR


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
