---
bugfixes:
  - Damaged JSON in a state file, a request or an API response is reported as such on Python 3.10 and 3.11. It used to
    end in a ``SystemError``.
  - The modules run on Python 3.14. ``host_section`` failed there with ``'NoneType' object is not subscriptable`` when
    it ran as an ordinary module.
  - On a host with Python 3.6 to 3.8, modules, roles and the ``bcd`` program say that Python 3.9 is needed and which
    variable to set, instead of printing a traceback.
  - Signed specs - certificates may use RSA-PSS with any salt length (including OpenSSL 3.0's default), RSA-PSS CA
    keys, a critical ``codeSigning`` extended key usage, critical certificate policies, and name constraints that they
    satisfy. A refusal names the violated constraint or the weak CA key.
