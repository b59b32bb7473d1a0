"""block_writer.py DEVICE BLOCK: write new bytes to one block of a disk five times a second, past the page cache.

It keeps trying when the disk refuses, like a service that does not know that its node was fenced.
"""

import mmap
import os
import sys
import time

BLOCK_BYTES = 4096


def main(device: str, block: int) -> None:
    disk, buffer = os.open(device, os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, BLOCK_BYTES)
    while True:
        buffer[:8] = time.time_ns().to_bytes(8)
        try:
            os.pwrite(disk, buffer, block * BLOCK_BYTES)
        except OSError as error:
            print(error, file=sys.stderr)
        time.sleep(0.2)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
