"""The recipes that need real disks and kernels, run from their pages. `make recipes-vms` runs them."""
