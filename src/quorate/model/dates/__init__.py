"""Dates, durations and time zones as plain data. Nothing here reads a clock."""
