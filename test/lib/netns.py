"""A network of namespaces: node i has an address of its own, and links that can be cut, one way too.

All hang on one bridge, whose address is the tests' own. Rules stand in the namespaces' own tables, so a cut between
nodes never touches the tests' connections. Needs root, iproute2 and nftables; Net() raises Skip where that is missing.
"""

import atexit
import os
import random
import shutil
import subprocess

from report import Skip

_nets = []


@atexit.register
def _clean_up():
    for net in list(_nets):
        net.close()


def _run(*command, ok=True):
    done = subprocess.run(command, capture_output=True, text=True)
    if ok and done.returncode != 0:
        raise Skip("%s: %s" % (" ".join(command), done.stderr.strip()))
    return done


class Net:
    def __init__(self, count):
        if os.geteuid() != 0 or shutil.which("nft") is None or shutil.which("ip") is None:
            raise Skip("namespaces need root, iproute2 and nftables")
        draw = random.SystemRandom()
        self.tag = "%05x" % draw.randrange(1 << 20)
        self.prefix = "10.%d.%d." % (draw.randrange(64, 128), draw.randrange(256))
        self.count = 0
        self.moved = 0
        self.addresses = {}
        self.bridge = "tb" + self.tag
        _nets.append(self)
        _run("ip", "link", "add", self.bridge, "type", "bridge")
        _run("ip", "addr", "add", self.prefix + "254/24", "dev", self.bridge)
        _run("ip", "link", "set", self.bridge, "up")
        for _ in range(count):
            self.add()

    def add(self):
        i = self.count
        self.count += 1
        space, outer, inner = self.space(i), "tv%s%d" % (self.tag, i), self.device(i)
        _run("ip", "netns", "add", space)
        _run("ip", "link", "add", outer, "type", "veth", "peer", "name", inner)
        _run("ip", "link", "set", inner, "netns", space)
        _run("ip", "link", "set", outer, "master", self.bridge, "up")
        _run("ip", "-n", space, "link", "set", "lo", "up")
        _run("ip", "-n", space, "addr", "add", self.address(i) + "/24", "dev", inner)
        _run("ip", "-n", space, "link", "set", inner, "up")
        self._nft(i, "add", "table", "inet", "cut")
        self._nft(i, "add", "chain", "inet", "cut", "input", "{ type filter hook input priority 0 ; }")
        return i

    def space(self, i):
        return "torc-%s-%d" % (self.tag, i)

    def device(self, i):
        """The interface in the namespace of node i."""
        return "ti%s%d" % (self.tag, i)

    def address(self, i):
        return self.addresses.get(i, self.prefix + str(i + 1))

    def move(self, i):
        """Node i gets an address that nobody had before, as a pod does when it is started again."""
        inner = self.device(i)
        self.moved += 1
        self.addresses[i] = self.prefix + str(100 + self.moved)
        _run("ip", "-n", self.space(i), "addr", "flush", "dev", inner)
        _run("ip", "-n", self.space(i), "addr", "add", self.address(i) + "/24", "dev", inner)

    def wrap(self, i):
        """What a command begins with to run as node i."""
        return ["ip", "netns", "exec", self.space(i)]

    def _nft(self, i, *words):
        _run("ip", "netns", "exec", self.space(i), "nft", *words)

    def cut_one_way(self, sender, receiver):
        """What sender says does not reach receiver any more."""
        self._nft(receiver, "add", "rule", "inet", "cut", "input", "ip", "saddr", self.address(sender), "drop")

    def stall(self, sender, receiver):
        """The same for TCP alone: gossip goes on, so the links stay, and deliver what they hold after heal()."""
        self._nft(receiver, "add", "rule", "inet", "cut", "input", "ip", "saddr", self.address(sender), "meta", "l4proto", "tcp", "drop")

    def cut(self, a, b):
        self.cut_one_way(a, b)
        self.cut_one_way(b, a)

    def silence(self, i):
        """Node i sends nothing to anybody any more, not even a reset, and receives nothing. heal() does not undo it."""
        for hook in ("input", "output"):
            self._nft(i, "add", "chain", "inet", "cut", "no_" + hook, "{ type filter hook %s priority 0 ; policy drop ; }" % hook)

    def split(self, some, others):
        for a in some:
            for b in others:
                self.cut(a, b)

    def heal(self):
        for i in range(self.count):
            self._nft(i, "flush", "chain", "inet", "cut", "input")

    def close(self):
        if self in _nets:
            _nets.remove(self)
        for i in range(self.count):
            _run("ip", "netns", "del", self.space(i), ok=False)
        _run("ip", "link", "del", self.bridge, ok=False)
