"""`make soak ONLY=predictions PART=commands`: judge quorate's predictions and advice on live clusters with a past (docs/dev/testing.md)."""
