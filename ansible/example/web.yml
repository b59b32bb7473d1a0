# Set up a web server behind a virtual (floating) IP on machines that have only quorate and nginx installed.
#   ansible-playbook -i inventory.yml web.yml --check --diff
#   ansible-playbook -i inventory.yml web.yml
- name: A web server that survives the loss of a node
  hosts: web
  gather_facts: false
  become: true
  roles:
    - role: quorate.ha.cluster
      vars:
        quorate_document: "{{ lookup('ansible.builtin.template', 'web.toml.j2') }}"
