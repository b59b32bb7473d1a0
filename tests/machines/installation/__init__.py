"""Set up two machines by following only docs/start/tutorial.md, and measure failovers: `python -m
tests.machines.installation`.

`guide` extracts the commands from the page, and `pair` runs them on the machines of `containers`. `rounds` injects the
faults while `client` pings the virtual IP.
"""
