# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A real sshd in front of simulated hosts. A ProxyCommand starts it for each connection, so nothing listens."""

from __future__ import annotations

import shlex
from pathlib import Path

from tests.real import install

CONFIG = """\
HostKey {folder}/key
AuthorizedKeysFile {folder}/key.pub
StrictModes no
Subsystem sftp /usr/lib/openssh/sftp-server
ForceCommand exec {shell} "$SSH_ORIGINAL_COMMAND"
"""
# sshd needs an account and a directory of its own, which exist only in this namespace.
PROXY = """\
#!/usr/bin/env -S unshare --mount sh -e
mount -t tmpfs tmpfs /run
mkdir -m 755 /run/sshd
mount --bind {folder}/passwd /etc/passwd
LD_LIBRARY_PATH={libraries} exec {files}/usr/sbin/sshd -i -E {folder}/log -f {folder}/"$1"
"""


def serve(folder, hosts, python):
    """Return the connection variables that reach each host of a mapping under its key, "address:port".

    The hosts get `python`, the controller's, because the modules of an old ansible-core fail on a newer one.
    """
    install.system_packages("openssh-client", "openssh-sftp-server")
    files = install.debian_files("sshd", "bookworm", "openssh-server", "libwrap0", "libnsl2")
    [libraries] = files.glob("usr/lib/*-linux-*")
    folder.mkdir()
    install.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key")
    (folder / "passwd").write_text("root:*:0:0::/root:/bin/sh\nsshd:*:65534:65534::/run/sshd:/bin/false\n")
    for address, host in hosts.items():
        host.python = python
        (folder / address).write_text(CONFIG.format(folder=folder, shell=shlex.join(host.entry("/bin/sh", "-c"))))
    proxy = Path(folder, "proxy")
    proxy.write_text(PROXY.format(folder=folder, files=files, libraries=libraries))
    proxy.chmod(0o755)
    return {
        "ansible_user": "root",
        "ansible_private_key_file": str(folder / "key"),
        "ansible_python_interpreter": "/.sim/venv/bin/python",
        "ansible_paramiko_proxy_command": f"{proxy} %h:%p",
        "ansible_ssh_args": f"-F /dev/null -o UserKnownHostsFile=/dev/null -o 'ProxyCommand={proxy} %h:%p'",
    }
