"""How checks run programs: only with the rights of those who can change them, and without traces."""
