"""The comparison with the previous scheduler, which runs from git history (docs/dev/conformance.md)."""
