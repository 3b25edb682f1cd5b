---
minor_changes:
  - rollout_state - with ``new_driver``, ``check_source`` accepts the newest version of a superseded driver's branch.
bugfixes:
  - rollout - a rollback keeps the driver's packager. If the version is gone, it takes the branch's newest, and the
    preview says so.
  - nvidia_driver - a change between Ubuntu's packages and NVIDIA's no longer fails on files that both ship.
  - nvidia_driver - a GPU that drives a desktop gets the component ``display``, unless ``components`` is set.
  - nvidia_driver - a packaged driver without ``nvidia-smi`` is completed.
  - nvidia_driver - with ``repository``, Ubuntu's desktop series gets NVIDIA's Fabric Manager.
  - nvidia_driver - the advice for a kernel without a signed module no longer ends kernel updates.
