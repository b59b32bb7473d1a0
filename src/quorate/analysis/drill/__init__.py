"""`quorate drill`: whether the nodes could take over, asked without an outage (`check`) or really tried (`trial`)."""
