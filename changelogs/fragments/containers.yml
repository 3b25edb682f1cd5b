---
bugfixes:
  - container_toolkit - a site's CDI spec in ``/etc/cdi`` is kept current instead of ``nvidia.json``. It was removed,
    and no CDI container started once it was written again. The first run adds ``bcd-cdi-watch.path`` to every host.
  - container_toolkit - an outdated spec in ``/run/cdi`` is removed, and a spec that a boot has refreshed is no drift.
  - container_toolkit - a Docker that started before the toolkit was installed is restarted, so that ``--gpus`` works.
    One that lacks only the ``nvidia`` runtime is reloaded. From Docker 29.2, ``cdiOnly`` does not wait for ``--gpus``.
  - host_doctor - reports a device that two CDI specs define.
  - Maintenance pauses the GPU Operator's MIG manager and DRA pods, and the containers of Docker's snap.
