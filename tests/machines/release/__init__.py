"""`make release-check` runs every long campaign at a short length (docs/dev/testing.md)."""
