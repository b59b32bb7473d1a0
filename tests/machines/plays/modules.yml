# Test the modules node, resource and facts on the example's cluster.
# At the start, n2 is in standby and n3 in maintenance.
- name: The other modules
  hosts: n1
  gather_facts: false
  tasks:
    - quorate.ha.facts:
    - ansible.builtin.assert:
        quiet: true
        that:
          - ansible_facts.quorate.has_quorum
          - ansible_facts.quorate.nodes.n2.standby and ansible_facts.quorate.nodes.n3.maintenance
          - ansible_facts.quorate.resources.address.nodes == ['n1']

    - name: End standby and maintenance explicitly
      quorate.ha.node: {name: "{{ item }}", standby: false, maintenance: false}
      loop: [n2, n3]

    - name: Add a resource
      quorate.ha.resource: {name: job, agent: "ocf:heartbeat:Dummy", operations: [{name: monitor, interval: 10s}]}
      register: added

    - name: Remove it while it runs
      quorate.ha.resource: {name: job, state: absent}
      register: removed

    - quorate.ha.facts:
    - ansible.builtin.assert:
        quiet: true
        that:
          - added.outage.starts == ['job'] and removed.outage.stops == ['job'] and removed is changed
          - not ansible_facts.quorate.nodes.n2.standby and not ansible_facts.quorate.nodes.n3.maintenance
          - "'job' not in ansible_facts.quorate.resources"
