"""The client of the two-node key-value store, which `quorate doctor` shares with `store/commands`."""
