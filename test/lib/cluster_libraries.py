"""Imitations of the cluster clients of go-redis 9 and Lettuce 6, based on their sources. The real ones need Go and Java.

Both keep separate connections to each master, and send a command with a key to the master of its slot. They send DBSIZE
to all masters, and sum the replies. A server can't distinguish these connections from those of the same library's plain client.
"""

import binascii
import random

from resp import Conn

SLOTS = 16384


class ClusterLibrary:
    def __init__(self, port):
        self.known, self.conns = [port], {}
        self.refresh()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        for conn in self.conns.values():
            conn.close()

    def conn(self, port):
        if port not in self.conns:
            self.conns[port] = self.connect(port)
        return self.conns[port]

    def call(self, command, key, *args):
        return self.conn(self.owner[binascii.crc_hqx(key.encode(), 0) % SLOTS]).must(command, key, *args)

    def dbsize(self):
        self.refresh()
        return sum(self.conn(port).must("DBSIZE") for port in self.masters())

    def masters(self):
        return set(self.owner.values())


class GoRedis(ClusterLibrary):
    """Follows loadState(), newClusterState() and ForEachMaster() in osscluster.go, and initConn() in redis.go."""

    def connect(self, port):
        conn = Conn(port)
        conn.must("hello", "3")
        conn.must("client", "setinfo", "LIB-NAME", "go-redis(,go1.24.0)")
        conn.must("client", "setinfo", "LIB-VER", "9.7.0")
        return conn

    def refresh(self):
        ranges = self.conn(random.choice(self.known)).must("cluster", "slots")
        self.owner = {slot: nodes[0][1] for first, last, *nodes in ranges for slot in range(first, last + 1)}
        self.known = sorted({node[1] for _, _, *nodes in ranges for node in nodes})


class Lettuce(ClusterLibrary):
    """Follows DefaultClusterTopologyRefresh, ClusterPartitionParser and RedisAdvancedClusterAsyncCommandsImpl.executeOnUpstream()."""

    def connect(self, port):
        conn = Conn(port)
        conn.must("HELLO", "3")
        conn.must("CLIENT", "SETINFO", "lib-name", "Lettuce")
        conn.must("CLIENT", "SETINFO", "lib-ver", "6.5.0.RELEASE/0")
        return conn

    def refresh(self):
        self.owner = {}
        with self.connect(random.choice(self.known)) as conn:
            conn.must("CLIENT", "SETNAME", "lettuce#ClusterTopologyRefresh")
            lines = conn.must("CLUSTER", "NODES").decode().strip().split("\n")
            conn.must("INFO")
        for fields in (line.split(" ") for line in lines):
            port = int(fields[1].split("@")[0].rsplit(":", 1)[1])
            for text in fields[8:] if "master" in fields[2].split(",") else []:
                first, _, last = text.partition("-")
                self.owner.update({slot: port for slot in range(int(first), int(last or first) + 1)})
        self.known = sorted(self.masters())
