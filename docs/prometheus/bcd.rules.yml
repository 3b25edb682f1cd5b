# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Alert rules for the metrics of bettercompute.bcd. docs/reference/reports.md lists the metrics.
---
groups:
  - name: bcd
    rules:
      - alert: BcdPassFailing
        expr: bcd_last_pass_result{section!="unit", result=~"failed|refused"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.section }} section of {{ $labels.instance }} is {{ $labels.result }}."
          description: Run bcd status on the host.

      # The agent's next pass reapplies the last accepted input, and so hides a refusal from the rule above.
      - alert: BcdPassRefused
        expr: increase(bcd_passes_total{result="refused"}[30m]) > 0
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.instance }} refused its input."
          description: The output of the run has the reason.

      - alert: BcdUnitNotConverged
        expr: bcd_unit_state{state="converged"} == 0
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.unit }} on {{ $labels.instance }} has not converged for six hours."
          description: Run bcd status on the host.

      # For hosts with the agent. On others, use the interval of your runs.
      - alert: BcdNoRecentPass
        expr: time() - max without (section) (bcd_last_pass_timestamp_seconds) > 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No pass has ended on {{ $labels.instance }} for an hour."
          description: Check systemctl status bcd-agent.timer and journalctl -u bcd-agent.

      - alert: BcdRebootRequired
        expr: bcd_reboot_required == 1 unless bcd_next_boot_broken == 1
        for: 1d
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.instance }} has waited a day for a reboot."
          description: Run the reboot playbook.

      # A pass during a system update may see a kernel that is still being installed.
      - alert: BcdNextBootBroken
        expr: bcd_next_boot_broken == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} would not work after a reboot."
          description: Do not reboot it. Run bcd doctor on the host, which prints the repair.

      - alert: BcdCondition
        expr: bcd_condition == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.type }}."
          description: Run bcd doctor on the host.

      # A GPU that left the PCI bus is no longer expected, so this also compares with the past week.
      # Silence it for that long after you remove a GPU or bind one to vfio-pci.
      - alert: BcdGpuMissing
        expr: bcd_gpus_seen < max_over_time(bcd_gpus_expected[7d])
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "Only {{ $value }} GPUs respond on {{ $labels.instance }}."
          description: Run bcd doctor on the host.

      - alert: BcdGpuUnhealthy
        expr: bcd_gpu_finding{verdict!="ignore"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.pci }} on {{ $labels.instance }} has {{ $labels.code }}: {{ $labels.verdict }}."
          description: Run the health playbook for the details.

      - alert: BcdSickHostInService
        expr: bcd_health_cordon_capped == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is sick and takes new work, because its pool has reached max_cordons."
          description: Run the health playbook, and look for a cause that the hosts share.

      - alert: BcdRolloutFailed
        expr: bcd_rollout_phase{phase=~"failed|rolled_back"} == 1
        labels:
          severity: critical
        annotations:
          summary: "A rollout failed on {{ $labels.instance }} and stops its pool."
          description: bcd status on the host has the reason and the next command.

      # Only a later pass, such as the agent's, can report this.
      - alert: BcdRolloutInterrupted
        expr: bcd_rollout_interrupted == 1
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "A rollout was interrupted on {{ $labels.instance }}."
          description: Run the rollout playbook again.

      # This needs no later pass. Keep it above the time that your drains may take.
      - alert: BcdRolloutStalled
        expr: bcd_rollout_phase{phase=~"draining|applying|rolling_back"} == 1
        for: 2h
        labels:
          severity: critical
        annotations:
          summary: "A rollout has been {{ $labels.phase }} on {{ $labels.instance }} for two hours."
          description: bcd status on the host shows whether the run is alive.

      # While a host waits for its jobs, the others wait for its place in the budget.
      - alert: BcdRolloutUnfinished
        expr: bcd_rollout_phase{phase="planned"} == 1 unless on (job) bcd_rollout_phase{phase="waiting"} == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has held a change back for a rollout for a day."
          description: Run the rollout playbook again.

      # The date follows bcd_reboot_overdue_days. This needs no later run or pass, so it also detects a dead timer.
      - alert: BcdPatchOverdue
        expr: time() - bcd_patch_due_timestamp_seconds > 0
        labels:
          severity: warning
        annotations:
          summary: "The patch of {{ $labels.instance }} is overdue."
          description: The status playbook shows the host's wait or its missing updates. Also check the timer.

      # Match the 7 to bcd_maintenance_max_drain_days. The two hours let an hourly run give the host's place away first.
      - alert: BcdLongDrain
        expr: (time() - bcd_kept_drain_timestamp_seconds) / 86400 > 7
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has been drained for {{ printf "%.0f" $value }} days.'
          description: bcd status on the host shows what the drain waits for.

      - alert: BcdRepeatedDrift
        expr: changes(bcd_agent_repairs_total[2h]) >= 5
        labels:
          severity: warning
        annotations:
          summary: "Something keeps undoing the configuration of {{ $labels.instance }}."
          description: journalctl -u bcd-agent lists the repairs.

      - alert: BcdMetricsIncomplete
        expr: bcd_unreadable == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.source }} metrics of {{ $labels.instance }} cannot be read."
          description: Run bcd doctor on the host.
