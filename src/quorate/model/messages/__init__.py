"""What processes and nodes of one cluster say to each other: requests and answers. Entries of the common log are in `model/entries`."""
