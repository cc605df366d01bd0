"""A cluster of redis-servers."""

from report import wait_for
from server import Server


class RedisCluster:
    """Masters with equal shares of the slots. `start` makes a server from its flags."""

    def __init__(self, start=lambda *flags: Server(redis=True, extra=flags), masters=3):
        self._start = lambda: start("--cluster-enabled", "yes", "--cluster-node-timeout", "5000")
        self.nodes = [self._start() for _ in range(masters)]
        for index, node in enumerate(self.nodes):
            with node.connect() as conn:
                first, last = index * 16384 // masters, (index + 1) * 16384 // masters - 1
                conn.must("CLUSTER", "SET-CONFIG-EPOCH", index + 1)  # resolving equal epochs could undo a migration
                conn.must("CLUSTER", "ADDSLOTSRANGE", str(first), str(last))
                conn.must("CLUSTER", "MEET", "127.0.0.1", str(self.nodes[0].port), str(self.nodes[0].bus_port))
        wait_for("the cluster of redis-servers", lambda: all(self._ready(node) for node in self.nodes))

    def _ready(self, node):
        with node.connect() as conn:
            text = conn.must("CLUSTER", "INFO")
            knows_all = b"cluster_known_nodes:%d" % len(self.nodes) in text and b"handshake" not in conn.must("CLUSTER", "NODES")
            return b"cluster_state:ok" in text and knows_all

    def add(self):
        """Returns a new master without slots."""
        self.nodes.append(self._start())
        with self.nodes[-1].connect() as conn:
            for other in self.nodes[:-1]:
                conn.must("CLUSTER", "MEET", "127.0.0.1", other.port, other.bus_port)
        wait_for("the new node", lambda: all(self._ready(node) for node in self.nodes))
        return self.nodes[-1]

    def port(self, index):
        return self.nodes[index].port

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        for node in self.nodes:
            node.kill()
