"""Virtual IPs in the simulator: the clients' networks (`lan`), and the driver of the real address table (`driver`)."""
