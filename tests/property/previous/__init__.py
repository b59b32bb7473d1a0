"""The comparison with the scheduler of the last release, which runs from git history (docs/dev/conformance.md)."""
