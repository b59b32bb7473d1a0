"""`make predictions`: judge quorate's predictions and advice on live clusters with a past (docs/testing.md)."""
