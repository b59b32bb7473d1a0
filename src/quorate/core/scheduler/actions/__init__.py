"""The scheduler stage that creates the actions needed to reach the chosen placement, and orders them."""
