"""The soak tests, simulations and benchmarks that CI leaves out."""
