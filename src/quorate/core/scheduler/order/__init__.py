"""Which steps are taken, and in which order. See docs/dev/scheduler/order.md."""
