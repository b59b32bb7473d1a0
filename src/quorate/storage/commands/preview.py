"""Shows what a staged change of the storage configuration would do."""

from __future__ import annotations

from quorate.tools.command_line.staging import show_change
from quorate.tools.history.difference import format_difference
from quorate.tools.history.restore import preview_actions
from quorate.tools.invocation import Invocation
from quorate.tools.shell.configuration import StagedCib


def show_staged_change(call: Invocation, staged: StagedCib) -> None:
    show_change(format_difference(staged.original, staged.cib), preview_actions(staged.cib, call.now()))
