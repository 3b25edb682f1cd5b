---
bugfixes:
  - >-
    playbooks - an ``import_playbook`` of ``reboot``, ``patch``, ``rollout`` or ``reset`` crashed if its ``when`` was
    false for any host. Such a host is now left out as by ``--limit``, and still counts towards its pool's budget.
  - >-
    playbooks - if the ``when`` of their import was false for the first host, ``adopt`` and ``health`` failed with an
    undefined variable, and ``plan`` and ``status`` wrote no report.
  - >-
    playbooks - ``node_specs`` and ``uninstall`` stopped the site's playbook for missing input, although the ``when`` of
    their import was false for all hosts.
  - >-
    maintenance playbooks - a run that made the ``when`` of its own import false printed no summary, and failed no host.
  - >-
    maintenance playbooks - on ansible-core 2.21 and newer, a host without ``ansible_connection`` could get the
    connection of another host, such as ``local``. A dead host then looked available, and the budget was exceeded.
  - >-
    maintenance playbooks - a host passed its checks if another host's machine began to answer at its address. It now
    counts as unreachable, and a run warns if one machine answers for two hosts of a pool from the start.
