"""Planning of console actions (standby, move, fence and so on) and of staged configuration changes.

An action is first run against a copy of the CIB, with the same commands that an administrator would type. It is then
either executed exactly as it was previewed, or refused.
"""
