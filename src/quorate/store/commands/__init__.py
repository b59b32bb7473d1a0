"""The code behind `quorate store` and `quorate claim`.

A claim is a named lock in the store that at most one node holds.
"""
