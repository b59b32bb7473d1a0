"""Virtual IPs in the simulator: the clients' networks (`lan`), each machine's addresses (`kernel`), and the driver of
the real address table (`driver`).
"""
