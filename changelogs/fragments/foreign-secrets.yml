---
security_fixes:
  - >-
    A diff of a file that bcd shares with the site shows only what bcd changes. Earlier releases put whole files, such
    as containerd's ``config.toml`` and Docker's ``daemon.json``, into results and reports.
  - >-
    A capture keeps only the fields that bcd parses, and no value of a hold's ``env``. It used to keep secrets that had
    an ordinary name or were in a URL's path.
  - Syntax errors no longer quote the file, and package managers' errors no longer quote a repository's path.
  - >-
    ``adopt`` leaves out, with a note, an unknown kernel argument or module option whose value is neither a number nor
    a switch. It stays on the host.
bugfixes:
  - >-
    ``policy.kubernetes.gpuApi: dra`` no longer fails ``enroll`` on a host that gets no device plugin, and no longer
    switches an installed device plugin to DRA. To switch one, set ``bcd_device_plugin_api: dra``.
  - >-
    A run warns, with the fix, when ``policy.kubernetes.gpu`` installs no plugin, and when a tag such as ``sysctl``
    selects no unit because the role has the site's own tags.
