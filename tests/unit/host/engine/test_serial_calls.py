"""A serial line is opened raw, exclusively, without blocking, and without what its previous user left."""

from __future__ import annotations

import fcntl
import os
import termios
from contextlib import closing
from unittest.mock import Mock

from quorate.host.engine.adapters.serial import SerialLink


def test_the_flags_and_calls_of_a_line(monkeypatch):
    master, slave = os.openpty()
    for module, name in ((os, "open"), (fcntl, "ioctl"), (termios, "tcflush")):
        monkeypatch.setattr(module, name, Mock(wraps=getattr(module, name)))
    try:
        with closing(SerialLink("serial", 0, os.ttyname(slave), 2, 115200)) as link:
            link.open()
            os.open.assert_any_call(os.ttyname(slave), os.O_RDWR | os.O_NOCTTY | os.O_NONBLOCK | os.O_CLOEXEC)
            fcntl.ioctl.assert_any_call(link._descriptor, termios.TIOCEXCL)
            termios.tcflush.assert_any_call(link._descriptor, termios.TCIOFLUSH)
            modes = termios.CS8 | termios.CREAD | termios.CLOCAL
            inputs, outputs, controls, local_modes, *speeds, _ = termios.tcgetattr(slave)
            assert (inputs, outputs, local_modes, speeds) == (0, 0, 0, [termios.B115200] * 2)
            assert controls & (modes | termios.CRTSCTS) == modes
    finally:
        os.close(master)
        os.close(slave)
