"""What a node and a request cost in clusters of different sizes, with the same data and the same three replicas."""
import contextlib
import functools
import itertools
import pathlib
import re
import socket
import time
import typing

from costs import leaders_stay
from parts import SMALL_MEMORY, Figures, Plan, Result, check_keys, fill
from servers import WAIT_S, Failed, Server, TorcCluster, ask, wait_until

FLAGS = "--shards", "1", "--partitions", "256", "--log-segment-bytes", "16mb", *SMALL_MEMORY
FEW_KEYS = 3000  # some in each partition
VALUE_BYTES = 10_000
REST_S = 1  # until written partitions send no more heartbeats


def loopback_packets() -> int:
    with open("/proc/net/dev", encoding="utf-8") as file:
        return int(re.findall(r"\blo:\s*\d+\s+(\d+)", file.read())[0])


def used(cluster: Server, work: typing.Callable[[], object]) -> Figures:
    began, cpu_s, packets = time.monotonic(), cluster.cpu_s(), loopback_packets()
    work()
    return {"s": time.monotonic() - began, "cpu_s": cluster.cpu_s() - cpu_s, "packets": loopback_packets() - packets}


def cost(cluster: Server, idle: Figures, seconds: float, request: str, reply: bytes) -> Figures:
    """One client sends `request`, with a key's number for {}, and waits for each reply. The idle cluster's use is subtracted."""
    numbers = itertools.count()
    with socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=WAIT_S) as conn, conn.makefile("rb") as file:
        def send() -> None:
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                conn.sendall(request.format(next(numbers) % FEW_KEYS).encode() + b"\r\n")
                if (line := file.readline().rstrip()) != reply:
                    raise Failed(f"{request}: {line!r}")

        busy = used(cluster, send)
    count = next(numbers)
    return {"per_s": count / busy["s"], **{name: (busy[name] - idle[name] * busy["s"] / idle["s"]) / count for name in ("cpu_s", "packets")}}


def disk_bytes(cluster: Server) -> int:
    total = 0
    for path in pathlib.Path(cluster.dir).glob("data*/**/*"):
        with contextlib.suppress(FileNotFoundError):  # a compaction may have replaced it
            total += path.stat().st_blocks * 512
    return total


def row(plan: Plan, cluster: Server, keys: int) -> Result:
    """The data comes last, so that no flush or compaction counts as the cost of a request."""
    nodes, seconds = len(cluster.ports), plan.round_s()
    wait_until("settled leaders", functools.partial(leaders_stay, cluster, seconds))
    ask(cluster.ports[0], *(f"SET lone:{number} 0" for number in range(FEW_KEYS)))
    time.sleep(REST_S)
    idle = used(cluster, functools.partial(time.sleep, seconds))
    costs = {"KEYS": cost(cluster, idle, seconds, "KEYS absent:*", b"*0"), "SET": cost(cluster, idle, seconds, "SET lone:{} 1", b"+OK")}
    fill(plan, cluster, keys, f"--value-bytes {VALUE_BYTES}")
    check_keys(cluster, FEW_KEYS + keys)
    cluster.settle(limit_s=2 * seconds, window_s=seconds / 5)
    return {"nodes": nodes, "cores": idle["cpu_s"] / idle["s"] / nodes, "packets": idle["packets"] / idle["s"] / nodes,
            "disk_bytes": disk_bytes(cluster) / nodes, **costs}


def measure(plan: Plan) -> Result:
    rows, keys = [], plan.size(5_000 if plan.short else 50_000)
    for nodes in (3, 6) if plan.quick else (3, 12) if plan.short else (3, 6, 12, 30):
        cluster = TorcCluster(plan.programs, *FLAGS, nodes=nodes)
        for node, command in enumerate(cluster.commands):
            command += ["--zone", f"zone{node % 3}"]
        with cluster:
            rows.append(row(plan, cluster, keys))
        plan.say(f"{nodes} nodes: {rows[-1]['SET']['packets']:.1f} packets a SET, {rows[-1]['disk_bytes']:,.0f} bytes of disk a node")
    return {"seconds": plan.round_s(), "flags": " ".join(FLAGS), "few_keys": FEW_KEYS, "keys": keys, "value_bytes": VALUE_BYTES, "rows": rows}
