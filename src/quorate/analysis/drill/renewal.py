"""Renews the verdict on a failover if that is due, for `quorate doctor --renew`. `peer_requests/renewal` starts that."""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base.local_time import local_now
from quorate.diagnosis.doctor import examine_cluster
from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.messages.peer_requests import BACKGROUND_VARIABLE
from quorate.tools.client import Connection
from quorate.tools.doctor.gathering import gather_facts
from quorate.tools.node.node_files import read_settings

from .for_doctor import is_verdict_complete, with_node_comparison
from .verdict import judge_and_publish


def renew_verdict(config: Path) -> None:
    """Raises CommandFailed, SettingsError, CibError and OSError."""
    with Connection(read_settings(config).run_dir, client="quorate doctor") as connection:
        status = connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)
    if is_verdict_complete(Cib.parse(status.cib or b""), status, local_now()):
        return
    environ = {**os.environ, BACKGROUND_VARIABLE: "1"}
    gathered = with_node_comparison(gather_facts(config, None, environ), environ, is_polled=True)
    judge_and_publish(gathered, examine_cluster(gathered.facts))
