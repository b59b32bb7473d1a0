"""The small files by which a node's processes inform each other and their successors."""
