"""The detector's looks at nodes and networks, for `quorate detect`. What they mean is `core/detector`."""
