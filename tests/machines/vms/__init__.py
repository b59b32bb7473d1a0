"""Virtual machines with their own kernel and systemd, for the storage, watchdog and installation tests.

`build.sh` builds their disk image once, with `configure_image.sh`. `lab.py` starts, stops and disturbs them.
"""
