# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
name: test

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 5 * * 3"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: tests/requirements/*.txt
      - name: Allow user namespaces, so that no test is skipped
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test
        env:
          BCD_FAIL_ON_SKIP: "1"

  sanity:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        core: [oldest, latest]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          # The oldest of a host, the newest of ansible-core 2.16, and the default
          python-version: |
            3.9
            3.12
            3.15
          cache: pip
          cache-dependency-path: tests/requirements/*.txt
      - run: make sanity-${{ matrix.core }}-core

  latest-core:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: tests/requirements/*.txt
      - name: Allow user namespaces, so that no test is skipped
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test-latest-core
        env:
          BCD_FAIL_ON_SKIP: "1"
