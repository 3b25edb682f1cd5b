---
minor_changes:
  - >-
    bcd_agent - a new role with which a host repairs its own drift, at boot and every ten minutes, from root's copy of
    the last signed spec or of what it was asked last; ``agent`` of host_section and cdi_holds tells the next run of it.
  - >-
    modules - take ``signed_spec``, what the control plane signed for this host, and where root pins a signer nothing
    else; older generations, other nodes' specs, edited settings and bundles that were replaced are refused, and nothing
    is written.
  - >-
    host_status, host_doctor - new modules, with the playbooks ``status`` and ``doctor``, that say how a host is now and
    what is wrong on it or can go wrong, each with the next move.
  - >-
    bcd_program - a new role that installs the program ``bcd``, made of the collection's own code: ``plan``,
    ``converge``, ``status`` and ``doctor`` on the host itself, with exit statuses for scripts and ``--json``; the
    lookup ``program`` makes it, and ``make build`` leaves it beside the tarball.
  - >-
    host_config - new module, with the roles ``bcd_config`` and ``bcd_helper`` and the playbook ``enroll``, that says
    who may sign for a host and what root allows there, and gives logins without root a helper in a sandbox.
  - >-
    modules, roles, playbooks - run without root where the host has its helper, with the results that root gets; an
    account with neither fails with ``node-unprivileged``, and in check mode plans what it sees.
  - >-
    sign_spec, host_intent - new modules that sign a spec where Ansible runs, and say what one asks of a host;
    ``bcd_converge_signed_spec`` alone converges a host, its holds included, and the filters ``signed_body`` and
    ``hosts_that_hold`` read what is signed on the controller.
  - >-
    bcd helper - the service that is root for accounts of the group ``bcd``; it takes one strict request a connection,
    plans everything again by root's own view and configuration, and refuses what it does not know to the last field.
  - >-
    results - the difference of a file that not everybody may read has no text of it; with a signed spec a ``node_id``
    that is given has to be the spec's.
bugfixes:
  - bcd helper - stops at once when it is told so an instant before it begins to wait, and not up to a minute later.
