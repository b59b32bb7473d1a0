"""`make soak-update`: `quorate update` on three machines with systemd, with a package source of the laboratory's own."""
