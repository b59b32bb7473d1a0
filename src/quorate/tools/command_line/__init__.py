"""What commands share to read their arguments and input, and to write to a terminal."""
