# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Real apt installs from a signed repository at pkgs.k8s.io, which the container serves itself.

The packages have the real names and dependencies; their programs only print a version.
"""

from __future__ import annotations

import pytest

from tests.real import install
from tests.real.container import Container, run_playbook, wait_until

pytestmark = pytest.mark.matrix

PIN = "4b1d" * 16
REPOSITORY = "/srv/site/core:/stable:/v1.34/deb"
BUILD = f"""
mkdir -p {REPOSITORY}; cd {REPOSITORY}
checksum() {{ sha256sum <$1 | cut -c1-64; }}
package() {{
    mkdir -p /tmp/$1/DEBIAN /tmp/$1/usr/bin
    printf '%s\\n' "Package: $1" "Depends: $2" "Version: 1.34.3-1.1" "Architecture: all" \\
        "Maintainer: Test <root@test>" "Description: Test" | tee /tmp/$1/DEBIAN/control >>Packages
    printf '#!/bin/sh\\necho v1.34.3\\n' >/tmp/$1/usr/bin/$1; chmod 755 /tmp/$1/usr/bin/$1
    dpkg-deb --build /tmp/$1 $1.deb
    printf '%s\\n' "Filename: $1.deb" "Size: $(stat -c %s $1.deb)" "SHA256: $(checksum $1.deb)" "" >>Packages
}}
package kubeadm cri-tools; package kubelet kubernetes-cni
for name in kubectl cri-tools kubernetes-cni; do package $name libc6; done
printf '%s\\n' "Date: $(date -Ru)" SHA256: " $(checksum Packages) $(stat -c %s Packages) Packages" >Release

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=pkgs.k8s.io \\
    -addext subjectAltName=DNS:pkgs.k8s.io,DNS:cdn.test -addext keyUsage=keyCertSign,digitalSignature \\
    -keyout /srv/key.pem -out /srv/certificate.pem
cat /srv/certificate.pem >>/etc/ssl/certs/ca-certificates.crt
echo 127.0.0.1 pkgs.k8s.io cdn.test >>/etc/hosts
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
"""
# Like the real site, it redirects every request to another host.
SERVER = """
import functools, http.server, ssl

class Site(http.server.SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.headers["Host"] == "cdn.test":
            return super().do_GET()
        self.send_response(302)
        self.send_header("Location", "https://cdn.test" + self.path)
        self.send_header("Content-Length", "0")
        self.end_headers()

context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain("/srv/certificate.pem", "/srv/key.pem")
server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), functools.partial(Site, directory="/srv/site"))
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
MANAGED_FILES = ("/etc/apt/sources.list.d/bcd-kubernetes.list", "/etc/apt/keyrings/bcd-kubernetes.asc")


def sign(host, folder):
    install.system_packages("sqop")
    (folder / "key").write_text(install.run("sqop", "generate-key", "Test <root@test>"))
    host.write(f"{REPOSITORY}/Release.key", install.run("sqop", "extract-cert", input=(folder / "key").read_text()))
    signed = install.run(
        "sqop", "inline-sign", "--as=clearsigned", folder / "key", input=host.read(f"{REPOSITORY}/Release")
    )
    host.write(f"{REPOSITORY}/InRelease", signed)


@pytest.fixture
def host(tmp_path):
    with Container("worker") as running:
        running.run(BUILD)
        sign(running, tmp_path)
        running.write("/srv/server.py", SERVER)
        running.run("systemd-run python3 /srv/server.py")
        wait_until(lambda: running.run("ss -Hlt sport 443").stdout, "the repository's server")
        running.write("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "https://api.test#sha256:{PIN}"\n')
        yield running


def k8s_join(host, **arguments):
    task = {"bettercompute.bcd.k8s_join": arguments}
    run_playbook([{"hosts": "all", "gather_facts": False, "tasks": [task]}], host)


def test_packages_are_installed_and_held_until_the_unit_is_removed(host):
    k8s_join(host, api_server="https://api.test", ca_cert_sha256=PIN, kubernetes_version="1.34")  # waits for a token
    assert host.run("apt-mark showhold").stdout.split() == ["kubeadm", "kubectl", "kubelet"]
    assert all(map(host.exists, (*MANAGED_FILES, "/usr/bin/kubeadm", "/usr/bin/kubernetes-cni")))
    k8s_join(host, state="absent")
    assert host.run("apt-mark showhold").stdout == ""
    assert not any(map(host.exists, MANAGED_FILES))
