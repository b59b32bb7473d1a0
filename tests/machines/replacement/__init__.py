"""Four clusters on virtual machines go from Pacemaker to quorate, and back. `make soak ONLY=migration` runs them."""
