"""The socket between the process of a quorum disk and the manager's driver for it."""

from __future__ import annotations

from pathlib import Path

FRAME_BYTES_MAX = 64 * 1024


def socket_of(run_dir: Path, arbiter: str) -> Path:
    return run_dir / f"disk-{arbiter}.sock"
