"""A cluster of redis-servers."""

from report import wait_for
from server import Server


class RedisCluster:
    """Three redis-servers with a third of the slots each."""

    def __init__(self):
        self.nodes = [Server(redis=True, extra=["--cluster-enabled", "yes", "--cluster-node-timeout", "5000"])
                      for _ in range(3)]
        for index, node in enumerate(self.nodes):
            with node.connect() as conn:
                first, last = index * 16384 // 3, (index + 1) * 16384 // 3 - 1
                conn.must("CLUSTER", "ADDSLOTSRANGE", str(first), str(last))
                conn.must("CLUSTER", "MEET", "127.0.0.1", str(self.nodes[0].port), str(self.nodes[0].bus_port))
        wait_for("the cluster of redis-servers", lambda: all(self._ready(node) for node in self.nodes))

    @staticmethod
    def _ready(node):
        with node.connect() as conn:
            text = conn.must("CLUSTER", "INFO")
            return b"cluster_state:ok" in text and b"cluster_known_nodes:3" in text

    def port(self, index):
        return self.nodes[index].port

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        for node in self.nodes:
            node.kill()
