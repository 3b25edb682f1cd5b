---
bugfixes:
  - AWX - the Output page cut a plan, a preview, a summary or a host's findings off after 1,024 characters. Long output
    is now spread over several events, and the callback ``pass_report`` prints the end of each long diff.
  - awx_setup playbook - with ``bcd_awx_slices``, the node after ``status`` or ``plan`` got the artifacts of one slice
    only, and the slices overwrote each other's reports. Those templates are no longer sliced. Run ``awx_setup`` again.
  - AWX - with the guide's ``bcd_report_dir``, ``plan`` and ``status`` failed on Kubernetes with "Cannot write the
    report". Remove that variable from ``bcd_awx_extra_vars``, or mount a volume as the guide now shows.
  - AWX - jobs and the guide advised setting a variable in the inventory, where the next sync erased it from a host or a
    group. They now name the template's variables or the project's files.
