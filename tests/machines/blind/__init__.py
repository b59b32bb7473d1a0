"""`make soak ONLY=blind`: what a paged operator sees after each fault, on quorate and on Pacemaker (docs/dev/parity.md).

`player` causes one of the `faults` or `outages` in a cluster of the parity test that runs one of the `services`.
"""
