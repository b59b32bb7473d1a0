"""The client of the store, and what `quorate claim` and `quorate store` do with it."""
