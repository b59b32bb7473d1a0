"""Keeps an event loop responsive: timers, retries, disk access in threads, and the isolation of optional parts."""
