# Completion of corosync-cfgtool for fish
complete -c corosync-cfgtool -s s -d 'Print each link of this node, and which peers answer on it'
complete -c corosync-cfgtool -s n -d 'Print each reachable peer, with the addresses, state and MTU of its links'
complete -c corosync-cfgtool -s a -r -d 'Print on one line where the links of node number ID end its addresses or devices'
complete -c corosync-cfgtool -s b -d 'Shorten -s to one character per node 3 is connected, 1 is not, and n is this node'
complete -c corosync-cfgtool -s i -r -d 'Accepted and ignored'
complete -c corosync-cfgtool -s h -l help -d 'Print all options, with examples'
