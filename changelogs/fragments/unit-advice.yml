---
bugfixes:
  - converge, plan - a ``Busy`` wait advised a rollout that could not end it, such as for a GPU of a virtual machine,
    huge pages in use, or a container that would get no GPU in MIG mode. A wait that a rollout ends now has
    ``drainable``.
  - container_toolkit - the wait for containers said "let a rollout pause them", but printed no command.
  - node_specs - a NodeStatus advised a rollout, but did not say that it needs the same NodeSpec.
  - bcd agent - the rollout that it advised for a new driver skipped a host with GPU containers.
  - status - "hosts have had a complete patch" hid that newer updates may be pending. It now says as of when the hosts
    are patched, and that ``patch --check`` shows newer updates.
  - cdi_holds - a hold of a whole GPU in MIG mode only advised to regenerate the CDI spec, which does not help.
  - vfio, mig_layout - a wait advised a rollout that would take a container's GPU, or that skips a host with its own CDI
    spec.
  - doctor, iommu - the reboot that they advised skipped a host with GPU containers.
minor_changes:
  - converge, plan, status - a wait lists containers and processes in one clause, instead of repeating "has a GPU"
    for each.
  - converge, plan - a failure or a wait that is the same for several GPUs is printed once.
  - converge - "held back for a rollout" no longer quotes the whole earlier wait.
