# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The AWX objects, in levels. An object comes after the objects that it refers to as "@id".
# plugins/plugin_utils/awx/objects.py describes the keys of an entry. An `optional` template is left out if the project
# lacks its playbook, because AWX would refuse it.
#
# Job slicing suits only playbooks that treat each host independently. Maintenance counts whole pools, and would
# mistake each slice for a whole pool. plan and status report the whole fleet, but AWX passes on only the artifacts of
# the slice that ends last.
---
bcd_awx_template:
  inventory: "@inventory"
  project: "@project"
  execution_environment: "@execution_environment"
  job_type: run
  limit: ""
  job_tags: ""
  skip_tags: ""
  start_at_task: ""
  forks: "{{ bcd_awx.forks }}"
  extra_vars: "{{ bcd_awx.extra_vars }}"
  become_enabled: "{{ bcd_awx.become }}"
  survey_enabled: true
  allow_simultaneous: false
  ask_variables_on_launch: false
  ask_limit_on_launch: true
  job_slice_count: "{{ bcd_awx.slices }}"
# AWX accepts only a survey's variables unless the template prompts for variables. A slice would return only some
# statuses, and a limit would leave out the plays on localhost.
bcd_awx_only_specs:
  job_slice_count: 1
  ask_job_type_on_launch: true
  ask_limit_on_launch: false
  ask_inventory_on_launch: false
  ask_credential_on_launch: false
  ask_scm_branch_on_launch: false
  ask_tags_on_launch: false
  ask_skip_tags_on_launch: false
bcd_awx_path: "{{ bcd_awx.playbooks | regex_replace('/*$', '/') if bcd_awx.playbooks else '' }}"
# An empty list detaches a template's credentials. Without any value, they stay.
bcd_awx_attached: >-
  {{ 'unmanaged' if bcd_awx_credentials | default(none) in [none, '']
     else bcd_awx.credentials | map('regex_replace', '^', '@credentials:') }}
bcd_awx_attached_for_root: >-
  {{ bcd_awx.root_credentials | map('regex_replace', '^', '@credentials:') if bcd_awx.root_credentials
     else bcd_awx_attached }}
# A workflow node or a schedule overrides none of its template's settings.
bcd_awx_no_prompts:
  limit:
  job_type:
  job_tags:
  skip_tags:
  extra_data: {}
# Environment variables for ansible-inventory. Without the collection, Ansible's yaml or ini plugin would read a
# FleetConfig as an inventory without its hosts, and the sync would delete them all. So other inventories get those
# plugins under names that only the collection provides.
bcd_awx_sync_environment:
  ANSIBLE_INVENTORY_ENABLED: >-
    bettercompute.bcd.fleet{{ '' if bcd_awx.fleet is search('(?i)fleet[.](json|ya?ml)$')
    else ',host_list,script,auto,bettercompute.bcd._yaml,bettercompute.bcd._ini,toml' }}
  ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED: "True"

bcd_awx_levels:
  # The organization and credentials, which must already exist
  - - id: organization
      kind: organizations
      exists: true
      find:
        name: "{{ bcd_awx.organization }}"

    - id: credentials
      kind: credentials
      exists: true
      names: "{{ bcd_awx_used_credentials }}"

  # The execution environment, project, inventory and workflow
  - - id: execution_environment
      kind: execution_environments
      declared: "{{ bcd_awx.image != '' }}"
      find:
        name: "{{ bcd_awx.name }} execution environment"
      fields:
        organization: "@organization"
        image: "{{ bcd_awx.image }}"

    - id: project
      kind: projects
      find:
        name: "{{ bcd_awx.name }} project"
        organization: "@organization"
      fields:
        scm_type: git
        scm_url: "{{ bcd_awx.project_url }}"
        scm_branch: "{{ bcd_awx.project_branch }}"
        credential: "{{ '@credentials:' ~ bcd_awx.project_credential if bcd_awx.project_credential else '@nothing' }}"
        scm_update_on_launch: true
        scm_update_cache_timeout: 60
        allow_override: false

    - id: inventory
      kind: inventories
      find:
        name: "{{ bcd_awx.name }} fleet"
        organization: "@organization"
      fields:
        description: "The hosts of {{ bcd_awx.fleet }}"

    - id: workflow
      kind: workflow_job_templates
      find:
        name: "{{ bcd_awx.name }} converge and reboot"
        organization: "@organization"
      fields:
        description: Converges, lists pending reboots, waits for approval, reboots in waves and converges again
        inventory:
        limit:
        extra_vars: ""
        survey_enabled: true
        allow_simultaneous: false
      survey:
        - "{{ bcd_awx_question_hosts }}"
        - "{{ bcd_awx_question_disruption }}"
        - "{{ bcd_awx_question_unavailable }}"
        - "{{ bcd_awx_question_drain }}"
        - "{{ bcd_awx_question_with_holds }}"

  # The inventory source and job templates
  - - id: source
      kind: inventory_sources
      find:
        name: "{{ bcd_awx.name }} FleetConfig"
        inventory: "@inventory"
      fields:
        source: scm
        source_project: "@project"
        source_path: "{{ bcd_awx.fleet }}"
        execution_environment: "@execution_environment"
        source_vars: "{{ bcd_awx_sync_environment }}"
        host_filter: ""
        overwrite: true
        overwrite_vars: true
        update_on_launch: true
        update_cache_timeout: 60

    - id: template:converge
      kind: job_templates
      find:
        name: "{{ bcd_awx.name }} converge"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Applies the configuration and holds of each host. A check job changes nothing',
           'playbook': bcd_awx_path ~ 'converge.yml',
           'ask_job_type_on_launch': true, 'ask_diff_mode_on_launch': true}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_hosts }}", "{{ bcd_awx_question_disruption }}"]

    - id: template:plan
      kind: job_templates
      find:
        name: "{{ bcd_awx.name }} plan"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Reports drift and the steps that would fix it. Changes nothing',
           'playbook': bcd_awx_path ~ 'plan.yml', 'job_slice_count': 1, 'diff_mode': true}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_hosts }}"]

    - id: template:status
      kind: job_templates
      find:
        name: "{{ bcd_awx.name }} status"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Reports the state of each host and any pending reboot. Changes nothing',
           'playbook': bcd_awx_path ~ 'status.yml', 'job_slice_count': 1}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_hosts }}"]

    - id: template:doctor
      kind: job_templates
      find:
        name: "{{ bcd_awx.name }} doctor"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Checks hosts for problems and reports how to fix them. Changes nothing',
           'playbook': bcd_awx_path ~ 'doctor.yml'}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_hosts }}", "{{ bcd_awx_question_doctor }}"]

    - id: template:health
      kind: job_templates
      optional: true
      find:
        name: "{{ bcd_awx.name }} health"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Finds sick GPUs. Cordons a host only if its own configuration asks for that',
           'playbook': bcd_awx_path ~ 'health.yml'}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_hosts }}", "{{ bcd_awx_question_health }}"]

    - id: template:verify
      kind: job_templates
      optional: true
      find:
        name: "{{ bcd_awx.name }} verify"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Tests CUDA on every free GPU. Changes no configuration',
           'playbook': bcd_awx_path ~ 'verify.yml', 'become_enabled': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey: ["{{ bcd_awx_question_hosts }}", "{{ bcd_awx_question_verify }}", "{{ bcd_awx_question_dcgm }}"]

    - id: template:reboot
      kind: job_templates
      find:
        name: "{{ bcd_awx.name }} reboot"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Reboots and verifies the hosts that need it, within the disruption budget of each pool',
           'playbook': bcd_awx_path ~ 'reboot.yml', 'job_slice_count': 1, 'become_enabled': true,
           'ask_limit_on_launch': false, 'ask_job_type_on_launch': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey:
        - "{{ bcd_awx_question_hosts }}"
        - "{{ bcd_awx_question_unavailable }}"
        - "{{ bcd_awx_question_drain }}"
        - "{{ bcd_awx_question_with_holds }}"
        - "{{ bcd_awx_question_if_needed }}"
        - "{{ bcd_awx_question_request }}"
        - "{{ bcd_awx_question_dry_run }}"

    - id: template:patch
      kind: job_templates
      optional: true
      find:
        name: "{{ bcd_awx.name }} patch"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Drains, updates, reboots and verifies the hosts that are due. A check job shows the updates',
           'playbook': bcd_awx_path ~ 'patch.yml', 'job_slice_count': 1, 'become_enabled': true,
           'ask_limit_on_launch': false, 'ask_job_type_on_launch': true, 'ask_diff_mode_on_launch': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey:
        - "{{ bcd_awx_question_hosts }}"
        - "{{ bcd_awx_question_unavailable | combine({'variable': 'bcd_patch_max_unavailable'}) }}"
        - "{{ bcd_awx_question_since }}"
        - "{{ bcd_awx_question_unavailable | combine(bcd_awx_only_for_programs) }}"

    - id: template:rollout
      kind: job_templates
      declared: "{{ bcd_awx.rollout }}"
      find:
        name: "{{ bcd_awx.name }} rollout"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine({
           'description': 'Drains, changes and verifies the hosts of each pool: a canary first, then growing waves',
           'playbook': bcd_awx_path ~ 'rollout.yml', 'job_slice_count': 1, 'become_enabled': true,
           'ask_limit_on_launch': false, 'ask_job_type_on_launch': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey:
        - "{{ bcd_awx_question_hosts }}"
        - "{{ bcd_awx_question_unavailable | combine({'variable': 'bcd_rollout_max_unavailable'}) }}"
        - "{{ bcd_awx_question_rollback }}"
        - "{{ bcd_awx_question_retry }}"

    # Specs can reconfigure any host, so they have templates of their own, with their own permissions.
    - id: template:node_specs
      kind: job_templates
      declared: "{{ bcd_awx.node_specs }}"
      find:
        name: "{{ bcd_awx.name }} node specs"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine(bcd_awx_only_specs, {
           'description': 'Applies the NodeSpecs of the launch, and returns the statuses as artifacts',
           'playbook': bcd_awx_path ~ 'node_specs.yml'}) }}
      credentials: "{{ bcd_awx_attached }}"
      survey: ["{{ bcd_awx_question_node_specs }}"]

    - id: template:node_specs_reboot
      kind: job_templates
      declared: "{{ bcd_awx.node_specs }}"
      find:
        name: "{{ bcd_awx.name }} node specs reboot"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine(bcd_awx_only_specs, {
           'description': 'Reboots the hosts of the launch that need it, and verifies them against their NodeSpecs',
           'playbook': bcd_awx_path ~ 'reboot.yml', 'become_enabled': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey: ["{{ bcd_awx_question_node_specs }}"]

    - id: template:node_specs_rollout
      kind: job_templates
      declared: "{{ bcd_awx.node_specs and bcd_awx.rollout }}"
      find:
        name: "{{ bcd_awx.name }} node specs rollout"
        organization: "@organization"
      fields: >-
        {{ bcd_awx_template | combine(bcd_awx_only_specs, {
           'description': 'Rolls the units in the NodeSpecs of the launch out: a canary first, then growing waves',
           'playbook': bcd_awx_path ~ 'rollout.yml', 'become_enabled': true}) }}
      credentials: "{{ bcd_awx_attached_for_root }}"
      survey: ["{{ bcd_awx_question_node_specs }}"]

  # The workflow nodes and the schedule. A host that fails to converge does not block the others' reboots;
  # converge-again reports its failure again. Nor does a host that the reboot skips keep the others from finishing.
  - - id: node:converge
      kind: workflow_job_template_nodes
      find:
        identifier: converge
        workflow_job_template: "@workflow"
      fields: "{{ bcd_awx_no_prompts | combine({'unified_job_template': '@template:converge'}) }}"
      edges:
        always_nodes: ["@node:status"]

    - id: node:status
      kind: workflow_job_template_nodes
      find:
        identifier: status
        workflow_job_template: "@workflow"
      fields: "{{ bcd_awx_no_prompts | combine({'unified_job_template': '@template:status'}) }}"
      edges:
        always_nodes: ["@node:approve"]

    - id: node:approve
      kind: workflow_job_template_nodes
      find:
        identifier: approve
        workflow_job_template: "@workflow"
      edges:
        success_nodes: ["@node:reboot"]

    - id: node:reboot
      kind: workflow_job_template_nodes
      find:
        identifier: reboot
        workflow_job_template: "@workflow"
      fields: "{{ bcd_awx_no_prompts | combine({'unified_job_template': '@template:reboot'}) }}"
      edges:
        always_nodes: ["@node:converge-again"]

    - id: node:converge-again
      kind: workflow_job_template_nodes
      find:
        identifier: converge-again
        workflow_job_template: "@workflow"
      fields: "{{ bcd_awx_no_prompts | combine({'unified_job_template': '@template:converge'}) }}"
      edges: {}

    - id: drift
      kind: schedules
      find:
        name: "{{ bcd_awx.name }} drift"
        unified_job_template: "@template:plan"
      fields: >-
        {{ bcd_awx_no_prompts | combine({
           'description': 'The drift report of the whole fleet', 'rrule': bcd_awx.drift,
           'extra_data': {'bcd_hosts': 'all'}, 'enabled': bcd_awx.drift_enabled}) }}

  # The approval step
  - - id: approval
      kind: workflow_approval_templates
      of: "@node:approve"
      fields:
        name: "{{ bcd_awx.name }} reboot these hosts"
        description: The preceding status job lists the hosts that need a reboot, and why
        timeout: "{{ bcd_awx.approval_timeout }}"
