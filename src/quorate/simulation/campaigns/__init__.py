"""The campaigns of `quorate simulate` with their scenarios, checkers and mutants. Only that command and tests import them."""
