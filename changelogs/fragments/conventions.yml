---
minor_changes:
  - execution environments - ``ansible-builder introspect`` found no Python requirements for the collection. It now
    finds ``cryptography``, which ``sign_spec`` needs on the controller.
bugfixes:
  - ansible-test sanity - on ansible-core 2.16, the installed collection failed ``future-import-boilerplate`` and
    ``metaclass-boilerplate``, because its modules were checked as Python 2 code. The tarball now has
    ``tests/config.yml``, which declares Python 3.9 or newer.
  - ansible-test sanity - on ansible-core 2.16, ``pep8`` reported ``E704``, and ``pylint`` reported
    ``unnecessary-lambda`` and ``unbalanced-dict-unpacking``.
  - ansible-test sanity - on ansible-core 2.16, ``validate-modules`` reported ``invalid-documentation`` for
    ``gpu_verify``, and ``collections-no-underscore-on-deprecation`` for the private plugins.
