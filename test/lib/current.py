"""Finds the servers on PATH that are newer than Redis 7.0. Every directory counts, so Debian's redis-server can stay first.

test/fetch-peers installs a current Redis and Valkey into TORC_TEST_CACHE. A peer's folder there appears whole or not at all.
"""

import functools
import itertools
import os
import re
import shutil
import subprocess
from typing import NamedTuple

from programs import CACHE, cache_folder, need, run
from report import check
from server import Server

# Packages of conda-forge, in the versions whose differences test/diff/current/peers.toml lists.
PACKAGES = ("redis-server=8.8", "valkey-server=9.1")


def prefix(package):
    return os.path.join(CACHE, package.replace("=", "-"))


def install(package):
    """Raises Skip without micromamba, and Failure if that can't install the package."""
    need("micromamba")
    work = cache_folder("unfinished-")
    try:
        made = os.path.join(work, "prefix")
        run(["micromamba", "create", "--yes", "--prefix", made, "--override-channels", "--channel", "conda-forge", package])
        os.rename(made, prefix(package))
    except OSError as error:
        check(os.path.isdir(prefix(package)), "can't put it into %s: %s", prefix(package), error)  # a concurrent run may have won
    finally:
        shutil.rmtree(work, ignore_errors=True)


def export_installed():
    """Appends the installed peers to PATH."""
    folders = [os.path.join(prefix(package), "bin") for package in PACKAGES]
    os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), *filter(os.path.isdir, folders)])


def numbers(version):
    return tuple(map(int, version.split(".")))


class Peer(NamedTuple):
    product: str  # "redis" or "valkey"
    version: str  # "7.4"
    program: str

    def __str__(self):
        return "%s %s" % (self.product, self.version)

    def start(self):
        server = Server(fsync=None, redis=True, start=False)
        server.program = self.program
        return server.start()


@functools.cache
def _on_path():
    found = {}
    for folder, name in itertools.product(os.get_exec_path(), ("redis-server", "valkey-server")):
        program = os.path.join(folder, name)
        if os.access(program, os.X_OK):
            # Valkey installs a redis-server, too, so the name says nothing.
            said = re.match(r"(\w+) server v=(\d+\.\d+)", subprocess.check_output([program, "--version"], text=True))
            if said:
                found.setdefault(said.groups(), Peer(said[1].lower(), said[2], program))
    return list(found.values())


def find(product, oldest):
    """One peer for each version of the product from `oldest` on."""
    return [peer for peer in _on_path() if peer.product == product and numbers(peer.version) >= numbers(oldest)]
