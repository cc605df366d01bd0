"""Creates quorum keyspaces for tests, and connections and background writers (load.py) that use them."""

from load import Load, Writer
from report import WAIT_S, wait_for
from resp import ErrorReply


def use(conn, keyspace):
    """Selects the keyspace, retrying until the node knows it."""
    wait_for("the keyspace %s is heard of" % keyspace, lambda: not isinstance(conn.call("KEYSPACE", "USE", keyspace), ErrorReply))
    return conn


def connector(cluster, i, keyspace):
    """Returns a `connect` function for load.py that uses the keyspace at node i."""
    return lambda: use(cluster.conn(i, timeout_s=WAIT_S), keyspace)


def create(cluster, keyspace, *options):
    """Creates the keyspace, and waits until all replicas take writes through each node. That leaves keys named `ready:N`."""
    cluster.call(0, "KEYSPACE", "CREATE", keyspace, "MODE", "quorum", *options)
    for i in cluster.alive():
        cluster.until("node %d takes writes to %s" % (i + 1, keyspace), lambda i=i: takes_writes(cluster, i, keyspace))


def takes_writes(cluster, i, keyspace, keys=200):
    with use(cluster.conn(i), keyspace) as conn:
        return all(reply == b"OK" for reply in conn.pipeline([("AT", "all", "SET", "ready:%d" % k, "1") for k in range(keys)]))


def writers(cluster, keyspace, nodes, clients=3, pause_s=0.001):
    """Returns a Load with `clients` Writers at each of `nodes`."""
    return Load(*(Writer(connector(cluster, node, keyspace), "n%d-%d" % (node, client), pause_s=pause_s)
                  for node in nodes for client in range(clients)))
