"""`quorate import`: migrates a Corosync and Pacemaker cluster to quorate while its services keep running."""
