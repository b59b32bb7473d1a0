"""The commands `quorate`, `quorate-arbiter` and `quorate-witness`: one module for each subcommand, named after it."""
