# A new cluster is started only after every machine has accepted the document. An added node is started only after the
# cluster knows it, because several new nodes could otherwise form a cluster of their own.

- name: Check the document on each machine
  quorate.ha.machine:
    document: "{{ quorate_document }}"
    name: "{{ quorate_node | default(omit) }}"
    force: "{{ quorate_force }}"
  check_mode: true
  diff: false
  changed_when: false
  register: quorate_found

- name: Sort the hosts
  ansible.builtin.set_fact:
    quorate_machine: "{{ quorate_found.machine }}"
    quorate_is_new: "{{ not quorate_found.machine.has_joined and not quorate_found.machine.is_running }}"

- name: Set up the cluster
  vars:
    quorate_machines: "{{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars, 'quorate_machine'))) | dict2items }}"
    quorate_members: "{{ quorate_machines | selectattr('value.has_joined') | map(attribute='key') | list }}"
    quorate_running: "{{ quorate_machines | selectattr('value.is_running') | map(attribute='key') | list }}"
    quorate_with_key: "{{ quorate_machines | selectattr('value.has_key') | map(attribute='key') | list }}"
    quorate_missing: "{{ quorate_machine.nodes | reject('in', quorate_machines | map(attribute='value.node') | list) | list }}"
    # The host that is queried, and whose key the others get.
    quorate_first: >-
      {{ (quorate_members | select('in', quorate_running) | list + quorate_members + quorate_running + quorate_with_key
          + ansible_play_hosts) | first }}
  block:
    - name: Refuse to begin with a part of the nodes
      ansible.builtin.fail:
        msg: >-
          No host of this play is a member yet, and {{ quorate_missing | join(' and ') }} has failed, is unreachable or is not in the play;
          run the play on all nodes. Nothing was changed.
      when: quorate_members | length == 0 and quorate_missing | length > 0

    - name: Ask a member which nodes the cluster knows
      quorate.ha.facts:
      delegate_to: "{{ quorate_first }}"
      when: quorate_is_new and quorate_members | length > 0
      register: quorate_known

    - name: Write quorate.toml
      quorate.ha.machine:
        document: "{{ quorate_document }}"
        name: "{{ quorate_node | default(omit) }}"
        force: "{{ quorate_force }}"
      when: quorate_found.difference | length > 0

    - name: Make the key
      ansible.builtin.command: quorate keygen
      when: inventory_hostname == quorate_first and quorate_with_key | length == 0 and quorate_members | length == 0

    - name: Give the key to new nodes
      when: quorate_is_new and inventory_hostname != quorate_first and not ansible_check_mode
      no_log: true
      diff: false
      block:
        - name: Read the key
          ansible.builtin.slurp:
            src: "{{ hostvars[quorate_first].quorate_machine.key_file }}"
          delegate_to: "{{ quorate_first }}"
          register: quorate_key

        - name: Write the key
          ansible.builtin.copy:
            content: "{{ quorate_key.content | b64decode }}"
            dest: "{{ quorate_machine.key_file }}"
            mode: "0600"

    - name: Start the nodes that the cluster waits for
      ansible.builtin.command: systemctl enable --now quorate
      when:
        - quorate_is_new
        - quorate_members | length == 0 or quorate_machine.node in quorate_known.ansible_facts.quorate.nodes | default([])
      register: quorate_started

    - name: Apply the document
      quorate.ha.cluster:
        document: "{{ quorate_document }}"
        max_outage: "{{ quorate_max_outage | default(omit) }}"
        wait: "{{ quorate_wait }}"
        force: "{{ quorate_force }}"
      delegate_to: "{{ quorate_first }}"
      run_once: true
      when: quorate_members | length > 0 or not ansible_check_mode
      register: quorate_applied

    - name: Start the nodes that were added
      ansible.builtin.command: systemctl enable --now quorate
      when: quorate_is_new and quorate_started is skipped

    - name: Wait until new nodes are online
      quorate.ha.facts:
      when: quorate_is_new and not ansible_check_mode
      register: quorate_seen
      until: quorate_seen.ansible_facts.quorate.nodes[quorate_machine.node].online | default(false)
      retries: "{{ quorate_wait | int // 2 + 1 }}"
      delay: 2
