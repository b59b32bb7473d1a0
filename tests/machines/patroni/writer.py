"""Write to the local PostgreSQL whenever it accepts writes, and log each acknowledged commit: `writer.py FILE [PAUSE]`.

This runs on a node, with Debian's Python. Each line of FILE has the times at which a commit began and was acknowledged
(nanoseconds of BOOTTIME), the commit's number, and the database's timeline. PAUSE is the time between
two commits, in seconds.
"""

import contextlib
import sys
import time
from typing import Any, TextIO

import psycopg2  # type: ignore[import-untyped]

PAUSE = 0.05


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def is_standby(cursor: Any) -> bool:
    cursor.execute("SELECT pg_is_in_recovery()")
    return bool(cursor.fetchone()[0])


def write(file: TextIO, pause_s: float) -> None:
    """Insert rows until the database fails. No number is reused, as a commit of unknown outcome may be in the table."""
    connection = psycopg2.connect(host="localhost", user="postgres", dbname="postgres", connect_timeout=3)
    connection.autocommit = True
    try:
        cursor = connection.cursor()
        while is_standby(cursor):
            time.sleep(0.2)
        cursor.execute("CREATE TABLE IF NOT EXISTS written (number bigint PRIMARY KEY)")
        while True:
            del connection.notices[:]
            number = began = now()
            cursor.execute("INSERT INTO written VALUES (%s) RETURNING pg_walfile_name(pg_current_wal_lsn())", (number,))
            timeline = int(cursor.fetchone()[0][:8], 16)
            if any("synchronous replication" in notice for notice in connection.notices):
                continue  # the server warns that the commit may exist only on this node
            file.write(f"{began} {now()} {number} {timeline}\n")
            file.flush()
            time.sleep(pause_s)
    finally:
        connection.close()


def main() -> None:
    pause_s = float(sys.argv[2]) if sys.argv[2:] else PAUSE
    with open(sys.argv[1], "a") as file:
        while True:
            with contextlib.suppress(psycopg2.Error):  # the database is not running, or has just stopped
                write(file, pause_s)
            time.sleep(0.3)


if __name__ == "__main__":
    main()
