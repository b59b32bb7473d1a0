"""Only known on-demand daemons are exempt from holding a claim."""

from __future__ import annotations

import pytest

from quorate.store.commands.session_daemons import is_daemon_command


@pytest.mark.parametrize(
    ("command", "is_fork", "is_exempt"),
    [
        ("gpg-agent|--homedir|/root/.gnupg|--daemon", True, True),
        ("dirmngr|--daemon", True, True),
        ("/usr/bin/ssh-agent|backup", True, True),
        ("ssh: /root/.ssh/control [mux]||", True, True),
        ("ssh|-W|[db]:22|jump|", False, False),
        ("/usr/bin/dbus-daemon|--fork|--session", True, True),
        ("/usr/lib/git-core/git|credential-cache--daemon|socket", False, True),
        ("/usr/bin/ssh-agent|backup", False, False),
        ("ssh|-f|db|backup", True, False),
        ("ssh|-f|db|ping|-W|1|peer|", True, False),
        ("gpg|-c|backup.tar", False, False),
        ("/bin/sh|/usr/local/bin/gpg-agent", True, False),
        ("git|gc|--auto", True, False),
        ("dbus-daemon|--system", True, False),
        ("", True, False),
    ],
)
def test_a_process_is_a_worker_unless_it_is_known(command: str, is_fork: bool, is_exempt: bool) -> None:
    assert is_daemon_command(command.encode().split(b"|"), is_fork=is_fork) == is_exempt
