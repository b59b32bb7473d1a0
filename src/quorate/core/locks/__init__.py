"""The lock service's decisions: `table` for leases with tokens, `plain` for the interface of small scripts. Pure.

The service itself (sockets, disk, clients' tokens) is `quorate.third_party.lock_service`.
"""
