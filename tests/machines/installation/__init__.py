"""`python -m tests.machines.installation`: two machines are set up by docs/install.md alone, and a client measures what happens to them.

`guide` reads the commands from the page, `pair` types them on the machines of tests/machines/storage, `client` asks the address, `rounds`
has what happens.
"""
