"""The list of quorate's public names, and the gate that keeps released ones. See docs/dev/public-names.md."""
