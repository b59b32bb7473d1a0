"""The code that does I/O on the machine: sockets, serial lines, processes, disks, and the daemons that connect them to
`core`.
"""
