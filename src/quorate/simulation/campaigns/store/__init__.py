"""Two nodes with a store, in virtual time: `quorate simulate --store`."""
