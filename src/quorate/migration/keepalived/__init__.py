"""The parts of `quorate import --from keepalived` that touch the machine and the running cluster."""
