"""The third-party witness's decisions: which side goes on, and whose power is cut. Pure; the grant itself is a lock of
`core/locks`. The service is `quorate.third_party.witness`."""
