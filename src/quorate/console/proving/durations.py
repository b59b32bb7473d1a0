"""Prints the durations of agent actions that this node has recorded, as a JSON list of (key, milliseconds).

Usage: `python -m quorate.console.proving.durations STATE_DIR NODE`

Only root can read the recording, so the peer RPC service runs this for the console's previews.
"""

from __future__ import annotations

import os
import sys

import msgspec

from quorate.analysis.proof.times import read_recorded_durations

if __name__ == "__main__":
    os.nice(10)
    sys.stdout.buffer.write(msgspec.json.encode(list(read_recorded_durations(sys.argv[1], sys.argv[2]).items())))
