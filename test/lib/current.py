"""Finds the servers on PATH that are newer than Redis 7.0. Every directory counts, so Debian's redis-server can stay first."""

import functools
import itertools
import os
import re
import subprocess
from typing import NamedTuple

from server import Server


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
