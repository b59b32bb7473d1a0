"""The names by which a supervisor of 0.5.0 hands over to the installed `quorate.supervisor`.

Delete this package when `OLDEST_RELEASE` rises above 0.5.0.
"""
