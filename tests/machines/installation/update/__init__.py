"""Test `quorate update` on three machines with systemd and a local package repository: `make soak ONLY=update`."""
