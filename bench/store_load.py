"""Load generator for the two-node store. It runs inside a node.

`store_load.py RATE` submits RATE changes per second until its standard input is closed, without waiting for one change
before it submits the next. It prints the completion time of each, in nanoseconds of CLOCK_BOOTTIME.
"""

from __future__ import annotations

import itertools
import os
import select
import socket
import sys

from quorate.base import frames
from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from quorate.tools.store.client import StoreConnection


def main(rate: int) -> None:
    with socket.socket(socket.AF_UNIX) as store:
        store.connect(StoreConnection(os.environ).path)
        began = clock.now()
        for count in itertools.count(1):
            key = b"bench/%s/%d" % (os.uname().nodename.encode(), count % 100)
            change = requests.TransactionRequest(Transaction((), (Put(key, b"x" * 300),)))
            store.sendall(frames.frame(requests.encode(requests.NumberedRequest(count, change))))
            while ready := select.select(
                [store, sys.stdin], [], [], max(0.0, count / rate - (clock.now() - began) / SECOND)
            )[0]:
                if sys.stdin in ready:
                    return
                if isinstance(
                    requests.decode_reply(frames.receive(store, requests.FRAME_BYTES_MAX)).reply,
                    requests.TransactionDone,
                ):
                    print(clock.now(), flush=True)


if __name__ == "__main__":
    main(int(sys.argv[1]))
