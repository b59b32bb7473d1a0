"""The fencing configuration: fence devices, their agents, and checks for problems with them."""
