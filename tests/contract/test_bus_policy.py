"""Test our D-Bus policy. The system bus lets any user signal any program, but no such signal may reach the manager.

The manager uses that bus to call systemd.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from dbus_fast import Message

from quorate.host.agents.systemd_bus import MANAGER_INTERFACE, SystemdBus, SystemdError
from tests.waiting import async_until

POLICY = Path(__file__).parents[2] / "share/dbus-1/system.d/quorate.conf"
NOBODY = 65_534
CONFIGURATION = """\
<!DOCTYPE busconfig PUBLIC "-//freedesktop//DTD D-Bus Bus Configuration 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/busconfig.dtd">
<busconfig><type>system</type><listen>{address}</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><deny own="*"/><deny send_type="method_call"/><allow send_type="signal"/>
<allow send_requested_reply="true" send_type="method_return"/><allow send_requested_reply="true" send_type="error"/>
<allow receive_type="method_call"/><allow receive_type="method_return"/><allow receive_type="error"/><allow receive_type="signal"/>
<allow send_destination="org.freedesktop.DBus" send_interface="org.freedesktop.DBus"/></policy>
<include>{policy}</include></busconfig>
"""

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("dbus-daemon") or not shutil.which("dbus-send"),
    reason="needs root, dbus-daemon and dbus-send",
)


@pytest.fixture
def address(tmp_path: Path) -> Iterator[str]:
    """Start a bus with the rules of Debian's system.conf and our policy, and yield its address."""
    bus_address = f"unix:abstract=quorate-policy-{os.getpid()}"
    (tmp_path / "bus.conf").write_text(CONFIGURATION.format(address=bus_address, policy=POLICY))
    command = ["dbus-daemon", f"--config-file={tmp_path / 'bus.conf'}", "--nofork", "--print-address=1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as daemon:
        assert daemon.stdout is not None and daemon.stdout.readline()
        yield bus_address
        daemon.terminate()


def test_no_other_user_sends_anything_to_the_manager(address: str) -> None:
    async def main() -> list[str]:
        bus, received = SystemdBus(address), []
        with pytest.raises(SystemdError):  # there is no systemd here
            await bus.call("/", MANAGER_INTERFACE, "Reload", "", [])

        def hear(message: Message) -> None:
            received.extend([str(message.body[0])] if message.interface == "an.interface" else [])

        bus._bus.add_message_handler(hear)
        for user in (NOBODY, 0):
            words = [
                "--type=signal",
                f"--dest={bus._bus.unique_name}",
                "/a",
                "an.interface.Member",
                f"string:of {user}",
            ]
            sending = await asyncio.create_subprocess_exec("dbus-send", f"--bus={address}", *words, user=user, cwd="/")
            assert await sending.wait() == 0
        await async_until(lambda: "of 0" in received, seconds=30)
        bus.close()
        return received

    assert asyncio.run(main()) == ["of 0"]
