"""Who is heard, on which links, and which nodes belong together. `core/messaging` agrees on a view of them."""
