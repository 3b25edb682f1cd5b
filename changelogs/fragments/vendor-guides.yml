---
minor_changes:
  - The example ``docs/examples/gpu_server.yml`` sets up a whole server, with Docker, the CUDA toolkit and DCGM.
bugfixes:
  - nvidia_driver, container_toolkit, k8s_join - adding ``cuda-keyring`` or a source from the vendor's guide after bcd
    no longer breaks apt with "Conflicting values set for option Signed-By". The next run updates the apt source of
    ``repository`` ``vendor`` once, to the suite ``./``. A mirror's source stays as it is.
  - nvidia_driver, container_toolkit, k8s_join - a key is no longer removed while another source file names it.
  - nvidia_driver - the apt pin that protects the distribution's driver stays when ``cuda-keyring`` replaces bcd's
    source.
