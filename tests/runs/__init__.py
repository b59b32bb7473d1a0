"""The runs that make starts: tests, demonstrations, simulations, grids, soak tests, benchmarks and generators."""
