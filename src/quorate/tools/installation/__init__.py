"""How an installed quorate becomes part of the machine: `quorate setup`, and what the Debian package does with the same tables.

`places` says what belongs where, and `command` puts it there and takes it away.
"""
