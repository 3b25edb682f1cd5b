# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files of a module that is built before the outage. They have no format, because no later release reads them."""

from __future__ import annotations

from collections.abc import Iterator

from ...engine.host import Host
from ...engine.step import remove, run

FOLDER = "/var/lib/bcd-build"  # it is made first and removed last, so it shows whether anything is left
PROGRAM = f"{FOLDER}/build.sh"
UNPACKED = f"{FOLDER}/root"
TREE = f"{FOLDER}/dkms"
MODULES = f"{FOLDER}/modules"
FINISHED = f"{FOLDER}/finished"  # has the order that was carried out
OVERRIDES = "/etc/dkms"
MARK = "# Written by bettercompute.bcd, which removes it at the end of the host's maintenance."

# A DKMS module is named "NAME/VERSION".
PROGRAM_TEXT = f"""set -e
export LC_ALL=C TMPDIR={FOLDER}

checksums() {{
    find -L "$@" -type f -print0 2>/dev/null | sort -z | xargs -0 -r sha256sum
}}

# digest SOURCES KERNEL: of all that the modules depend on, apart from the tools
digest() {{
    {{
        cd "$1" && checksums .
        cd "/lib/modules/$2" && checksums build/.config build/Module.symvers \\
            build/arch build/include source/arch source/include
    }} | sha256sum
}}

# unpack ARCHIVE...
unpack() {{
    mkdir -p {UNPACKED}/usr/share/apport
    touch {UNPACKED}/usr/share/apport/apport  # hides Ubuntu's crash reporter from DKMS
    for folder in bin lib lib64 sbin; do
        mkdir -p {UNPACKED}/usr/$folder
        ln -s usr/$folder {UNPACKED}/$folder
    done
    for archive; do
        dpkg-deb --fsys-tarfile "$archive" | tar --extract --keep-directory-symlink --directory {UNPACKED}
    done
}}

# build SOURCE_TREE MODULE KERNEL, in a mount namespace of its own. Headers work only at their real paths.
# The empty --installtree keeps newer versions of DKMS from compressing the modules.
build() {{
    mount -t overlay -o ro,lowerdir={UNPACKED}/usr:/usr overlay /usr || exit 1
    case $(readlink -f "/lib/modules/$3/build") in
        /usr/*) ;; # which is read-only here: older versions of DKMS clean the kernel's tree
        *) echo "The headers of kernel $3 are outside /usr." >&2 && exit 1 ;;
    esac
    mkdir -p {TREE} "{MODULES}/$2"
    sum=$(digest "$1/${{2%/*}}-${{2#*/}}" "$3")
    dkms build "$2" -k "$3" --kernelsourcedir "/lib/modules/$3/build" --sourcetree "$1" --dkmstree {TREE} \\
        --installtree {FOLDER} --directive POST_BUILD=
    mv {TREE}/"$2/$3"/*/module "{MODULES}/$2/$3"
    cd "{MODULES}/$2/$3"
    for file in *.ko.*; do
        case $file in
            *.gz) gunzip "$file" ;;
            *.xz) unxz "$file" ;;
            *.zst) unzstd --quiet --rm "$file" ;;
        esac
    done
    touch Module.symvers
    echo "$sum" >digest
}}

# fits SOURCES MODULE KERNEL
fits() {{
    test -f "{MODULES}/$2/$3/digest" && test -d "$1" && digest "$1" "$3" | cmp -s - "{MODULES}/$2/$3/digest"
}}

"$@"
"""


def override_path(module: str, release: str) -> str:
    """Return the file that DKMS reads after the module's own dkms.conf, for this kernel alone."""
    return f"{OVERRIDES}/{module.replace('/', '-')}-{release}.conf"


def override_text(module: str, release: str) -> str:
    """Return the settings with which DKMS copies the modules instead of compiling them, and then signs them as usual.

    DKMS reads them for every action, so the slow check is left out once it has the modules. It may append to MAKE.
    """
    saved = f"{MODULES}/{module}/{release}"
    return f"""{MARK}
if [ ! -d "$dkms_tree/{module}/{release}/$arch" ] &&
    sh {PROGRAM} fits "$dkms_tree/{module}/source" {module} {release} 2>/dev/null; then
    bcd_copy="cp {saved}/Module.symvers ."
    for bcd_index in "${{!BUILT_MODULE_NAME[@]}}"; do
        bcd_name=${{BUILT_MODULE_NAME[bcd_index]}}
        bcd_file={saved}/${{DEST_MODULE_NAME[bcd_index]:-$bcd_name}}.ko
        [ -f "$bcd_file" ] || return 0
        bcd_copy+=" && install -D -m 644 $bcd_file ./${{BUILT_MODULE_LOCATION[bcd_index]}}/$bcd_name.ko"
    done
    MAKE[0]="$bcd_copy && true"
fi
"""


def find_overrides(host: Host) -> Iterator[str]:
    paths = (f"{OVERRIDES}/{name}" for name in host.names(OVERRIDES) if name.startswith("nvidia"))
    return (path for path in paths if path.endswith(".conf") and (host.read(path) or "").startswith(MARK))


def remove_folders(host: Host, *folders: str) -> None:
    host.act(run(("rm", "-rf", "--one-file-system", *folders), "Remove the files of the early build"))


def remove_all(host: Host) -> None:
    """Remove all files of an early build. Raises StepFailed."""
    if host.exists(FOLDER):
        for path in find_overrides(host):
            host.apply(remove(path, f"Remove {path}"))
        remove_folders(host, FOLDER)
