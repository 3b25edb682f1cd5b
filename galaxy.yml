# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
namespace: bettercompute
name: bcd
version: 3.0.0
readme: README.md
authors:
  - bettercompute
description: Turn Linux machines into GPU, VM and Kubernetes hosts, and keep them that way.
license:
  - GPL-3.0-or-later
tags:
  - linux
  - tools
  - infrastructure
  - gpu
  - kernel
  - nvidia
  - kubernetes
dependencies: {}
repository: https://github.com/bettercompute/bettercompute.bcd
build_ignore:
  - ".*"
  - "*.pyc"
  - "*.tar.gz"
  - Makefile
  - ansible.cfg
  - bcd-report
  - bcd-status
  - changelogs/.plugin-cache.yaml
  - changelogs/config.yaml
  - changelogs/fragments
  - execution-environment
  - extensions
  - pyproject.toml
  # All of tests but config.yml and sanity, which ansible-test reads. A pattern cannot be negated.
  - tests/[!cs]*
  - tests/c[!o]*
  - tests/compat
  - tests/conftest.py
  - tests/s[!a]*
