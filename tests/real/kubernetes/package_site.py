# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Signed apt repositories at pkgs.k8s.io, which a container serves to itself.

The packages have the real names and dependencies. Their programs are links into /opt/kubernetes/VERSION.
"""

from __future__ import annotations

from tests.real import install
from tests.real.container import wait_until

PROGRAMS = "/opt/kubernetes"
BUILD = f"""
version=$0; mkdir -p $1; cd $1
checksum() {{ sha256sum <$1 | cut -c1-64; }}
package() {{
    mkdir -p /tmp/$1/DEBIAN /tmp/$1/usr/bin
    printf '%s\\n' "Package: $1" "Depends: $2" "Version: $version-1.1" "Architecture: all" \\
        "Maintainer: Test <root@test>" "Description: Test" | tee /tmp/$1/DEBIAN/control >>Packages
    ln -sf {PROGRAMS}/$version/$1 /tmp/$1/usr/bin/$1
    dpkg-deb --build /tmp/$1 $1.deb
    printf '%s\\n' "Filename: $1.deb" "Size: $(stat -c %s $1.deb)" "SHA256: $(checksum $1.deb)" "" >>Packages
}}
package kubeadm cri-tools; package kubelet kubernetes-cni
for name in kubectl cri-tools kubernetes-cni; do package $name libc6; done
printf '%s\\n' "Date: $(date -Ru)" SHA256: " $(checksum Packages) $(stat -c %s Packages) Packages" >Release
"""
REDIRECT = """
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


def minor_of(version):
    return version.rpartition(".")[0]


def serve(host, folder, *versions):
    """Replace the container's sources by one repository for each version, until its next boot."""
    install.system_packages("sqop")
    key = folder / "key"
    key.write_text(install.run("sqop", "generate-key", "Test <root@test>"))
    for version in versions:
        repository = f"/srv/site/core:/stable:/v{minor_of(version)}/deb"
        host.run("sh", "-ec", BUILD, version, repository)
        host.write(f"{repository}/Release.key", install.run("sqop", "extract-cert", input=key.read_text()))
        signed = install.run("sqop", "inline-sign", "--as=clearsigned", key, input=host.read(f"{repository}/Release"))
        host.write(f"{repository}/InRelease", signed)
    host.run(REDIRECT)
    host.write("/srv/server.py", SERVER)
    host.run("systemd-run python3 /srv/server.py")
    wait_until(lambda: host.run("ss -Hlt sport 443").stdout, "the repository's server")
