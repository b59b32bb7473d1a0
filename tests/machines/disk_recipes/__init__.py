"""The recipes that need real disks and kernels, run from their pages. `make soak ONLY=recipes` runs them."""
