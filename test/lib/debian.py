"""A bare Debian 12, made by debootstrap from Debian's mirror once, into TORC_TEST_CACHE. Needs root."""

import os
import shutil
import subprocess

from programs import CACHE, cache_folder
from report import Failure, Skip

TIMEOUT_S = 600
NO_MIRROR = 3

# Resolves the package's dependencies from its control fields alone, and downloads them. Installs nothing.
FETCH = """
mount -t overlay none "$1" -o "lowerdir=$2,upperdir=$3,workdir=$4"
mount -t proc proc "$1/proc"
cp /etc/resolv.conf "$1/etc/"
cp "$5" "$1/root/"
cd "$1"
apt() { chroot . env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin apt-get -q "$@"; }
apt -o APT::Update::Error-Mode=any update || exit 3
apt --simulate install "/root/$(basename "$5")"
apt --yes --download-only install "/root/$(basename "$5")" || exit 3
"""


def bare():
    """Returns the root folder of the bare system, which callers must not modify."""
    target = os.path.join(CACHE, "debian-12")
    if os.path.isdir(target):
        return target
    if os.geteuid() != 0 or shutil.which("debootstrap") is None:
        raise Skip("needs root and debootstrap")
    work = cache_folder("debian-")
    try:
        done = subprocess.run(["debootstrap", "--variant=minbase", "--include=systemd", "bookworm", work], capture_output=True,
                              text=True, check=False, timeout=TIMEOUT_S)
        if done.returncode != 0:
            raise Skip("no Debian from a mirror: %s" % (done.stdout + done.stderr).strip()[-300:])
        os.chmod(work, 0o755)
        if not os.path.isdir(target):
            os.rename(work, target)
    finally:
        shutil.rmtree(work, ignore_errors=True)
    return target


def with_package(path, folder):
    """Returns the overlayfs lowerdir of a bare Debian with the package in /root and its dependencies in apt's cache. `folder` must be
    empty."""
    below = bare()
    parts = [os.path.join(folder, name) for name in ("root", "upper", "work")]
    for part in parts:
        os.mkdir(part)
    done = subprocess.run(["unshare", "--mount", "sh", "-euc", FETCH, "-", parts[0], below, *parts[1:], path],
                          capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    said = (done.stdout + done.stderr).strip()
    if done.returncode == NO_MIRROR:
        raise Skip("no packages from a mirror: %s" % said[-300:])
    if done.returncode != 0:
        raise Failure("apt can't install %s on a bare Debian 12: %s" % (os.path.basename(path), said[-2000:]))
    return "%s:%s" % (parts[1], below)
