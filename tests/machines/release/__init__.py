"""`make test ONLY=release` runs every long campaign at a short length (docs/dev/testing.md)."""
