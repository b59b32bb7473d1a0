"""What the status and the doctor say about harmless services and virtual IPs."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # The waits of a cluster with harmless services. {effects} is "consequences", and {look} is a hint about fencing.
    "exception": "{problem}. Services with overlap=harmless do not wait, unless they are tied to a service with data",
    "exception-and-remedy": (
        "{problem}. Services with overlap=harmless do not wait, unless they are tied to a service with data. \n{step}"
    ),
    "consequences": "{moved}{pending}{frozen}",
    "moved": ". These have failed over: {services}",
    "pending": ". These fail over without waiting for fencing: {services}",
    "frozen": ". The configuration cannot be changed until that node is back or confirmed off",
    "node-lost": (
        "{node} was lost{effects}. \n{look}Bring {node} back; or, if it is definitely powered off, confirm that: "
        "{command}"
    ),
    "unseen": (
        "{node} is not in the cluster. The services start without it{effects}. \nStart {node}; or, if it is "
        "definitely powered off, confirm that: {command}"
    ),
    "alive": "{node} is alive, but not in the cluster: {sign}. It may still hold what it had, such as a virtual IP{effects}. \n{remedy}",
    "fencing-delayed": (
        "{node} was lost. Its fencing ({devices:row}) waits for the fencing delay, which ends in {seconds} s. "
        "No service waits for that"
    ),
    "being-fenced": "{node} was lost and is being fenced ({devices:row}). No service waits for that",
    "unfenced-idle": (
        "{node} was lost and is not fenced. Until it is, only services with overlap=harmless can fail over. "
        "\n{look}Only if the machine {node} itself is definitely off: {command}"
    ),
    "waiting-for-nodes": (
        "WAITING FOR {nodes:spaced}, not seen since this node was started: it may be running services alone, so "
        "only services with overlap=harmless are started here. \nStart it; or, if it is definitely powered off, "
        "confirm that: {command}"
    ),
    "keep-running": "Services with overlap=harmless keep running, unless they are tied to a service with data",
    # Why a node cannot serve a virtual IP.
    "no-carrier": "the interface {nic} of {node} has no carrier",
    "no-interface": "no interface of {node} is on the network of {ip}",
    "cannot-ask": "{why}, so it cannot ask whether an absent node still has {ip}",
    "node-answers": (
        "the node {holder} still answers for {ip}, so the address is served there; {node} takes over when it "
        "falls silent"
    ),
    "foreign-answers": (
        "a machine that is not a node ({mac}) already has {ip}; remove the address there, or choose another one"
    ),
    # The doctor's findings about virtual IPs.
    "restore-heartbeats": "Nothing for the address. Restore the heartbeats between the nodes (`quorate links`)",
    "stock-stays": (
        "If the NIC that has {ip} ({name}) loses its carrier, the heartbeats continue on another link. IPaddr2 "
        "does not notice, so the address stays where clients cannot reach it"
    ),
    "change-agent": (
        "Change its agent to ocf:quorate:address, which leaves a NIC without a carrier. This restarts the address "
        "and what depends on it"
    ),
    "keep-stock": "Nothing, if you need these parameters of IPaddr2. Otherwise use ocf:quorate:address",
    "stock-no-probe": (
        "{ip} ({name}) uses IPaddr2, which has no probe and does not follow the carrier. As with VRRP, it fails "
        "over when the heartbeats are silent, so after a split both nodes hold the address"
    ),
    "probe-off": (
        "{ip} ({name}) has probe=false. As with VRRP, it fails over when the heartbeats are silent, so after a "
        "split both nodes hold the address"
    ),
    "allow-probe": "Nothing, if this network has no ARP or NDP. Otherwise remove that parameter",
    "probe-untested": (
        "It is not known yet whether a probe finds the holder of {ip} ({name}) on this network. If it does not, a "
        "split gives two holders"
    ),
    "await-test": (
        "The test needs two online nodes with a carrier, and takes a few seconds. Then run `quorate doctor` again"
    ),
    "undecided": (
        "This network cannot decide who holds {ip} ({name}): {why}. As with VRRP, the address fails over when the "
        "heartbeats are silent, so a split gives two holders"
    ),
    "blind": "the holder's answers to probes do not reach the passive node",
    "proxied": (
        "something, such as a switch, answers probes in the holder's name, and would do so after the holder has failed"
    ),
    "unavailable": "its interface has no ARP or NDP",
    "open-ports": (
        "Let ARP and NDP pass between the nodes: turn off port isolation for their switch ports. The test repeats "
        "by itself"
    ),
    "stop-proxy": (
        "Turn off proxy ARP or ARP suppression for this network. Then move the address away from {holder} and "
        "back, which repeats the test"
    ),
    "add-link": ("Make a split less likely with a second heartbeat link. To accept that there is no probe, say so"),
    # The doctor's findings about fencing. {names} are the services that need it.
    "no-fencing": (
        "No fence device is configured. An unresponsive node cannot be powered off, so it may still be writing; "
        "therefore {names:several} {names:is|are} not started, and would not fail over. Only services with "
        "overlap=harmless need no device"
    ),
    "only-concerns": "{problem}. This concerns {names:several}, and no service with overlap=harmless",
    "or-without-device": (
        "{remedy}. There are two ways without a fence device. A service without data, such as a virtual IP in "
        "front of a load balancer, needs only overlap=harmless (docs/recipes/keepalived.md). For data, use watchdogs and, "
        "with two nodes, a lock service on a third machine (docs/recipes/no-fence-device.md)"
    ),
    "no-such-interface": "the interface {nic} does not exist on {node}",
}
