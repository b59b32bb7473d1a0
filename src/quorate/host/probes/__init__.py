"""Network probes: which addresses reply to a ping (`echo`), who holds an address (`neighbour`), and routes and
interface states (`interface`).

Each probe is bounded in time, packets and memory. It raises `ProbeError` if it could not be run at all, which is
different from getting no reply.
"""

from __future__ import annotations


class ProbeError(Exception):
    """The probe could not be run. The message is one sentence, with the remedy if there is one."""
