"""The fuzzer of `make simulate ONLY=fuzz`: hostile input for every decoder, for the manager and for the store (docs/dev/testing.md)."""
