# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The settings of awx_setup.yml and their defaults. The environment variables are the ones that AWX's own tools use. An
# AWX job gets them from a credential of the type "Red Hat Ansible Automation Platform".
---
bcd_awx:
  url: >-
    {{ bcd_awx_url | default(lookup('ansible.builtin.env', 'CONTROLLER_HOST'), true)
       | trim | regex_replace('^(?!\w+://)(?=.)', 'https://') }}
  api: "{{ bcd_awx_api | default('/api/v2', true) }}"
  validate_certs: >-
    {{ bcd_awx_validate_certs | default(lookup('ansible.builtin.env', 'CONTROLLER_VERIFY_SSL') | default('true', true))
       | bool }}
  wait: "{{ bcd_awx_wait | default(300) | bettercompute.bcd._seconds | int }}" # for the project sync
  name: "{{ bcd_awx_name | default('bcd', true) }}" # the prefix of every object's name
  organization: "{{ bcd_awx_organization | default('Default', true) }}"
  project_url: "{{ bcd_awx_project_url | default('') }}"
  project_branch: "{{ bcd_awx_project_branch | default('') }}"
  project_credential: "{{ bcd_awx_project_credential | default('') }}"
  playbooks: "{{ bcd_awx_playbooks | default('') }}" # the project directory that contains the playbooks
  fleet: "{{ bcd_awx_fleet | default('fleet.json', true) }}" # the FleetConfig file in the project
  image: "{{ bcd_awx_image | default('') }}" # the execution environment's image; empty uses the organization's
  credentials: "{{ [bcd_awx_credentials | default([], true)] | flatten }}" # a list, or a single name
  root_credentials: >-
    {{ [bcd_awx_root_credentials | default(bcd_awx_credentials | default([], true), true)] | flatten }}
  extra_vars: "{{ bcd_awx_extra_vars | default({}, true) }}" # passed to every job template
  become: "{{ bcd_awx_become | default(true) | bool }}"
  forks: "{{ bcd_awx_forks | default(20) | int }}"
  slices: "{{ bcd_awx_slices | default(1) | int }}"
  approval_timeout: "{{ bcd_awx_approval_timeout | default(0) | bettercompute.bcd._seconds | int }}" # 0: none
  rollout: "{{ bcd_awx_rollout | default(false) | bool }}" # AWX refuses a template whose playbook the project lacks
  node_specs: "{{ bcd_awx_node_specs | default(false) | bool }}"
  drift: "{{ bcd_awx_drift | default('DTSTART:20260101T030000Z RRULE:FREQ=DAILY;INTERVAL=1', true) }}"
  drift_enabled: "{{ bcd_awx_drift_enabled | default(true) | bool }}"

# Kept out of bcd_awx, so that tasks that use the settings contain no secret.
bcd_awx_secret: "{{ bcd_awx_token | default(lookup('ansible.builtin.env', 'CONTROLLER_OAUTH_TOKEN'), true) }}"
bcd_awx_headers: "{{ {'Authorization': 'Bearer ' ~ bcd_awx_secret} if bcd_awx_secret else {} }}"
bcd_awx_login:
  username: >-
    {{ '' if bcd_awx_secret
       else bcd_awx_username | default(lookup('ansible.builtin.env', 'CONTROLLER_USERNAME'), true) }}
  password: >-
    {{ '' if bcd_awx_secret
       else bcd_awx_password | default(lookup('ansible.builtin.env', 'CONTROLLER_PASSWORD'), true) }}

bcd_awx_loopback: 'http://(localhost|127\.[0-9.]+|\[::1\])(:|/|$)'
bcd_awx_root: "{{ bcd_awx.url | regex_replace('/+$', '') }}{{ bcd_awx.api | regex_replace('/+$', '') }}"
bcd_awx_poll_seconds: "{{ bcd_awx_delay | default(5) | bettercompute.bcd._seconds | int }}" # between polls
bcd_awx_missing: >-
  {{ ([] if bcd_awx.url else ['bcd_awx_url'])
     + ([] if bcd_awx.project_url else ['bcd_awx_project_url'])
     + ([] if bcd_awx_secret or bcd_awx_login.username else ['bcd_awx_token']) }}
bcd_awx_used_credentials: >-
  {{ ([bcd_awx.project_credential] + bcd_awx.credentials + bcd_awx.root_credentials) | select | unique }}
# IDs of optional objects that may be referenced without being declared. A field that refers to one is left unchanged.
bcd_awx_undeclared:
  nothing:
  execution_environment:

# Whether the project needs another sync: the last one failed, or lacks one of the playbooks.
bcd_awx_stale: >-
  {{ bcd_awx_before.results[0].json.status | default('') in ['failed', 'error', 'canceled', 'missing']
     or (bcd_awx_before.results[0].json.status | default('') == 'successful'
         and bcd_awx_used_playbooks | difference(bcd_awx_before.results[1].json | default([])) != []) }}
bcd_awx_used_playbooks: >-
  {{ bcd_awx_table | flatten | selectattr('kind', '==', 'job_templates') | rejectattr('optional', 'defined')
     | rejectattr('id', 'in', [] if bcd_awx.rollout else ['template:rollout', 'template:node_specs_rollout'])
     | rejectattr('id', '==', '' if bcd_awx.node_specs else 'template:node_specs') | map(attribute='fields.playbook') }}
# The optional templates whose playbooks the synced project lacks.
bcd_awx_unavailable: >-
  {{ bcd_awx_table | flatten | selectattr('optional', 'defined')
     | rejectattr('fields.playbook', 'in', bcd_awx_synced.json) if bcd_awx_synced.status | default(0) == 200 else [] }}

# The query for undeclared workflow nodes. AWX returns at most 200 per page.
bcd_awx_declared_nodes: >-
  {{ bcd_awx_table | flatten | selectattr('kind', '==', 'workflow_job_template_nodes') | map(attribute='find') }}
bcd_awx_query:
  workflow_job_template: "{{ bcd_awx_ids.workflow }}"
  not__identifier__in: "{{ bcd_awx_declared_nodes | map(attribute='identifier') | join(',') }}"
  page_size: 200
