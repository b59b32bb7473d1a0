"""The gate that keeps the public names and outputs of the last release. See docs/dev/public-names.md."""
