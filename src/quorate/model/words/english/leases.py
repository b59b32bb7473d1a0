"""Errors in the timing settings of a lease from a lock service, and their remedies.

The holder renews the lease at an interval. If renewals fail, it must notice that and stop its service before the lease
expires.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "above-zero": "lease, interval and timeout must be above 0 ms",
    # the configured clock drift is out of range
    "drift": "a drift of {drift_ppm} ppm is not realistic for a clock: give 0 to {most}",
    "too-short": (
        "the lease of {lease_ms} ms is too short: renewing ({interval_ms} ms and {timeout_ms} ms timeout), "
        "noticing ({notice_ms} ms) and the slowest stop ({stop_ms} ms) take {needed_ms} ms"
    ),
    "longer": "make the lease {lease_ms} ms or more, or the stop faster",
    "one-renewal": "one lost renewal stops the service: only one fits into the lease of {lease_ms} ms",
    "longer-or-faster": "make the lease longer, or interval and timeout shorter",
}
