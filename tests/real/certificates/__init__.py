# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The chain validation of signed specs, held to `openssl verify -x509_strict`.

Real: Debian's OpenSSL, which also issues the certificates, conda-forge's newest OpenSSL, and the oldest and newest
supported versions of `cryptography`. Nothing is simulated.
"""
