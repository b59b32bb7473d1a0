"""A client of the local etcd port. `keys.py write FILE` writes numbered keys, and `keys.py list` prints all numbers.

FILE gets a line for each acknowledged write, in the format of Patroni's writer, with the timeline 0.
"""

import base64
import contextlib
import http.client
import json
import sys
import time
from typing import Any, TextIO

PREFIX, PREFIX_END = "/grid/", "/grid0"
PAUSE_S, TIMEOUT_S = 0.5, 5


class Refused(Exception):
    """The store has answered with an error."""


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def connect() -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", 2379, timeout=TIMEOUT_S))


def ask(connection: http.client.HTTPConnection, verb: str, **fields: str) -> Any:
    body = {name: base64.b64encode(value.encode()).decode() for name, value in fields.items()}
    connection.request("POST", f"/v3/kv/{verb}", json.dumps(body).encode())
    response = connection.getresponse()
    answer = response.read()
    if response.status != 200:
        raise Refused(answer)
    return json.loads(answer)


def write(file: TextIO) -> None:
    """Write until the store fails. The number is the time, so none is used twice."""
    with connect() as connection:
        while True:
            began = now()
            ask(connection, "put", key=f"{PREFIX}{began}", value=str(began))
            print(began, now(), began, 0, file=file, flush=True)
            time.sleep(PAUSE_S)


def main() -> None:
    if sys.argv[1] == "list":
        with connect() as connection:
            for entry in ask(connection, "range", key=PREFIX, range_end=PREFIX_END).get("kvs", ()):
                print(base64.b64decode(entry["value"]).decode())
        return
    with open(sys.argv[2], "a") as file:
        while True:
            with contextlib.suppress(OSError, http.client.HTTPException, Refused):  # The gap in FILE shows it.
                write(file)
            time.sleep(PAUSE_S)


if __name__ == "__main__":
    main()
