"""VGET and VSET beside GET and SET. A VSET needs its key's current context, which `torc bench` can't supply. So all requests and their
expected replies are prepared before a round, and sending them costs little."""
import contextlib
import functools
import selectors
import socket
import time

from parts import Figures, Load, Plan, Result, alternate, make_quorum_keyspace
from servers import WAIT_S, Failed, Server, TorcCluster, ask, wait_until

CLIENTS = 48
DEPTH = 16
VALUE = b"v" * 100

Exchange = tuple[bytes, bytes]  # requests, and the replies that they must get


def bulk(word: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(word), word)


def request(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(map(bulk, words))


def connect(port: int, keyspace: str) -> socket.socket:
    conn = socket.create_connection(("127.0.0.1", port), timeout=WAIT_S)
    conn.sendall(request(b"SELECT", keyspace.encode()))
    if (reply := conn.recv(4096)) != b"+OK\r\n":
        raise Failed(f"SELECT {keyspace}: {reply!r}")
    return conn


def run(cluster: Server, keyspace: str, pipelines: list[Exchange], requests: int) -> Figures:
    """Spreads the clients over all nodes. Each client sends the next pipeline when its previous one is answered."""
    left = iter(pipelines)
    awaited: dict[socket.socket, bytes] = {}

    def send(conn: socket.socket) -> None:
        if exchange := next(left, None):
            conn.sendall(exchange[0])
            awaited[conn] = exchange[1]

    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        conns = [stack.enter_context(connect(cluster.ports[n % len(cluster.ports)], keyspace)) for n in range(CLIENTS)]
        began = time.monotonic()
        for conn in conns:
            selector.register(conn, selectors.EVENT_READ, conn)
            send(conn)
        while awaited:
            if not (ready := selector.select(WAIT_S)):
                raise Failed(f"keyspace {keyspace} does not answer")
            for key, _ in ready:
                got, wanted = key.data.recv(1 << 16), awaited.pop(key.data, b"")
                if not got or not wanted.startswith(got):
                    raise Failed(f"keyspace {keyspace} answered {got[:300]!r} instead of {wanted[:300]!r}")
                if len(got) < len(wanted):
                    awaited[key.data] = wanted[len(got):]
                else:
                    send(key.data)
        took_s = time.monotonic() - began
    return {"requests": requests, "per_s": requests / took_s}


def load(cluster: Server, keyspace: str, exchanges: list[Exchange]) -> tuple[Server, Load]:
    groups = [exchanges[at:at + DEPTH] for at in range(0, len(exchanges), DEPTH)]
    pipelines = [(b"".join(one[0] for one in group), b"".join(one[1] for one in group)) for group in groups]
    return cluster, functools.partial(run, cluster, keyspace, pipelines, len(exchanges))


def contexts(cluster: Server, keys: list[bytes]) -> list[bytes]:
    found = []
    with connect(cluster.ports[0], "siblings") as conn, conn.makefile("rb") as file:
        for at in range(0, len(keys), 1000):
            conn.sendall(b"".join(request(b"VGET", key) for key in keys[at:at + 1000]))
            for key in keys[at:at + 1000]:
                if (head := file.readline()) != b"*3\r\n":
                    raise Failed(f"VGET {key!r}: {head!r}")
                file.readline()
                found.append(file.readline().rstrip())
                if (count := int(file.readline()[1:])) > 1:
                    raise Failed(f"{key!r} has {count} values")
                for _ in range(1 + 3 * count):
                    file.readline()
    return found


def commands(plan: Plan) -> Result:
    keys = [b"key:%012d" % n for n in range(plan.size(500_000))]
    cases: dict[str, Result] = {}
    with TorcCluster(plan.programs) as cluster:
        make_quorum_keyspace(cluster)
        ask(cluster.ports[0], "KEYSPACE CREATE siblings MODE quorum SIBLINGS")
        for port in cluster.ports:
            wait_until("the new keyspace", functools.partial(ask, port, "SELECT siblings"))
        plain = {"write": load(cluster, "quorum", [(request(b"SET", key, VALUE), b"+OK\r\n") for key in keys]),
                 "read": load(cluster, "quorum", [(request(b"GET", key), bulk(VALUE)) for key in keys])}
        pairs = list(zip(keys, contexts(cluster, keys)))
        for number in range(1 + plan.rounds()):
            for title in plain:
                if title == "read":  # only writes change the contexts
                    pairs = list(zip(keys, contexts(cluster, keys)))
                exchanges = [(request(b"VSET", key, context, VALUE), b"+OK\r\n") if title == "write" else
                             (request(b"VGET", key), b"*3\r\n%s*1\r\n%s*1\r\n:-1\r\n" % (bulk(context), bulk(VALUE))) for key, context in pairs]
                loads = [("siblings", load(cluster, "siblings", exchanges)), ("plain", plain[title])]
                cluster.settle()
                command = "VSET, SET" if title == "write" else "VGET, GET"
                found = alternate(plan, title, command, dict(loads[::-1] if number % 2 else loads), 1)
                if number == 0:  # the first round only creates the keys
                    cases[title] = {**found, "rounds": {"siblings": [], "plain": []}}
                    continue
                for name, rounds in found["rounds"].items():
                    cases[title]["rounds"][name] += rounds
    return {"keys": len(keys), "clients": CLIENTS, "depth": DEPTH, "common": "", "cases": list(cases.values())}
