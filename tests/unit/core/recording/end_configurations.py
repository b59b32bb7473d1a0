"""Print the digest of the configuration that a release has at the end of each of its recordings, as JSON.

    PYTHONPATH=RELEASE/src python -P end_configurations.py recordings-COMMIT.xz

`end-configurations.json` has the results, by commit.
"""

from __future__ import annotations

import json
import lzma
import struct
import sys
import zlib
from pathlib import Path

import msgspec

from quorate.core.recording import moments, restoring


def _either(module, name, name_in_0_1_0):
    return getattr(module, name if hasattr(module, name) else name_in_0_1_0)


def replay_to_digest(data):
    """Replay a file. It is split into its frames here, because the releases do that in different modules."""
    rest, decompressor, frames = data.partition(b"\n")[2], zlib.decompressobj(), []
    while rest:
        end = 8 + struct.unpack_from(">I", rest)[0]
        frames.append(decompressor.decompress(rest[8:end]))
        rest = rest[end:]
    manager = _either(restoring, "restore_manager", "restore")(msgspec.msgpack.decode(frames[0])["checkpoint"])
    for frame in frames[1:]:
        for recorded in _either(moments, "decode_events", "decode")(frame):
            manager.handle(_either(moments, "unpack_event", "event_of")(recorded), recorded.at)
    return manager.state.cib.config_digest()


if __name__ == "__main__":
    cases = msgspec.msgpack.decode(lzma.decompress(Path(sys.argv[1]).read_bytes()))
    print(json.dumps({name: replay_to_digest(case[0]) for name, case in cases.items()}))
