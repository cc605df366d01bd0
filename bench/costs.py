"""Measures the cost of shards, large values, disk writes, export, replication and idle nodes."""
import functools
import re
import tempfile
import time

from parts import NO_REWRITE, SMALL_MEMORY, Plan, Result, alternate, check_keys, fill, redis_benchmark, running
from servers import Failed, Server, Torc, TorcAsOneRedis, TorcCluster, output, wait_until

KEY = "key:__rand_int__"
PAIR = f" {KEY} VALUE"
SMALL_DISK_TABLES = "--table-memory", "128mb", "--cache-memory", "64mb", "--shards", "1"


def load(server: Server, requests: int, arguments: str) -> dict[str, float]:
    return redis_benchmark(server, requests, *arguments.replace("VALUE", "x" * 100).split())


def case(plan: Plan, servers: list[Server], title: str, requests: int, arguments: str, fixed: bool = False) -> Result:
    requests = max(plan.size(requests) if fixed else plan.requests(requests // 2), 800 if "-P" in arguments else 100)
    return alternate(plan, title, arguments, {one.name: (one, functools.partial(load, one, requests, arguments)) for one in servers},
                     plan.rounds())


def shards(plan: Plan) -> Result:
    keys = plan.size(100_000)
    first, *others = (Torc(plan.programs, "--shards", count, name=count) for count in ("1", "4", "16"))
    loads = [("SET", "SET" + PAIR, 400_000), ("GET", f"GET {KEY}", 500_000),
             ("MGET of 5", "MGET" + f" {KEY}" * 5, 150_000), ("MSET of 10", "MSET" + PAIR * 10, 60_000)]
    with running(first, others) as servers:
        for server in servers:
            load(server, 6 * keys, f"-P 16 -r {keys} SET" + PAIR)
        return {"keys": keys, "cases": [case(plan, servers, f"{title}, depth {depth}", requests if depth > 1 else 35_000,
                                             f"-P {depth} -r {keys} {command}") for depth in (16, 1) for title, command, requests in loads]}


def flush(torc: Server) -> None:
    """Restarts the server. A clean stop flushes the table, and the start reloads the keys."""
    torc.processes[0].terminate()
    torc.processes.pop(0).wait()
    torc.start()
    torc.settle(limit_s=30)


def values(plan: Plan) -> Result:
    keys = plan.size(1_000_000)
    with running(Torc(plan.programs, "--shards", "1"), plan.others(*NO_REWRITE)) as servers:
        for server in servers:
            fill(plan, server, keys)
        flush(servers[0])
        cases = [case(plan, servers, "PING", 30_000, "PING"), case(plan, servers, "PING, depth 16", 400_000, "-P 16 PING"),
                 case(plan, servers, "GET of absent keys, depth 16", 600_000, "-P 16 -r 1000000000 GET absent:__rand_int__"),
                 case(plan, servers, "INCR, depth 16", 400_000, f"-P 16 -r {keys} INCR n:__rand_int__")]
        for db, (title, size, requests) in enumerate([("10 kB", 10_000, 60_000), ("100 kB", 100_000, 6_000), ("1 MB", 1_000_000, 600)], start=1):
            some = f"--dbnum {db} -r {plan.size(100_000_000 // size)} -d {size}"
            cases += [case(plan, servers, f"SET of {title}", requests, f"{some} -t set", fixed=True),  # over 1 GiB, to include flushes
                      case(plan, servers, f"GET of {title}", requests, f"{some} -t get")]
        rest_s = 1 if plan.quick else 12
        time.sleep(rest_s)
        return {"keys": keys, "cases": cases, "rest_s": rest_s, "resident_bytes": {one.name: one.resident_bytes() for one in servers}}


def disk_writes(plan: Plan) -> Result:
    """Keys are hashed into partitions, so each flush overlaps all earlier ones."""
    keys, size = plan.size(10_000 if plan.short else 20_000), 100_000
    with Torc(plan.programs, *SMALL_DISK_TABLES) as torc:
        before = torc.written_bytes()
        fill(plan, torc, keys, f"--value-bytes {size}")
        torc.settle(limit_s=60, window_s=0.2 if plan.quick else 2)
        return {"keys": keys, "value_bytes": size, "flags": " ".join(SMALL_DISK_TABLES), "written_bytes": torc.written_bytes() - before}


def export(plan: Plan) -> Result:
    rows = []
    for keys in plan.size(300_000), plan.size(3_000_000):
        with Torc(plan.programs, *SMALL_MEMORY) as torc, tempfile.TemporaryDirectory() as folder:
            fill(plan, torc, keys)
            check_keys(torc, keys)
            torc.settle(limit_s=20)
            began = time.monotonic()
            output(plan.programs.torc, "-p", str(torc.ports[0]), "--timeout", "60s", "export", f"{folder}/keys.jsonl")
            rows.append({"keys": keys, "export_s": time.monotonic() - began})
            with open(f"{folder}/keys.jsonl", "rb") as file:
                if (found := sum(1 for _ in file)) != keys:
                    raise Failed(f"the export has {found} of {keys} keys")
    return {"flags": " ".join(SMALL_MEMORY), "rows": rows}


def replication(plan: Plan) -> Result:
    keys = plan.size(100_000)
    arguments = f"-P 16 -r {keys} SET" + PAIR
    others = [TorcAsOneRedis(plan.programs, name="standalone"), plan.replicated_peer("--appendfsync", "always")]
    with running(TorcCluster(plan.programs, name="cluster"), others) as servers:
        wait_until("settled leaders", functools.partial(leaders_stay, servers[0], 0.5 if plan.quick else 2))
        for server in servers:
            load(server, max(800, keys * 3 // 2), arguments)
            server.settle()
        return {"keys": keys, "cases": [case(plan, servers, "SET, depth 16", 80_000, arguments)]}


def loopback_bytes() -> int:
    """Unlike /sys/class/net, this file always describes the caller's network namespace."""
    with open("/proc/net/dev", encoding="utf-8") as file:
        return int(re.findall(r"\blo:\s*(\d+)", file.read())[0])


def leaders_stay(cluster: Server, seconds: float) -> bool:
    """Returns whether the leaders are the same after `seconds`. A new cluster transfers leaderships until they are balanced."""
    def leaders() -> str:
        return output("redis-cli", "-p", str(cluster.ports[0]), "CLUSTER", "SLOTS")

    before = leaders()
    time.sleep(seconds)
    return leaders() == before


def idle(plan: Plan) -> Result:
    rows, seconds = [], 0.5 if plan.quick else 5
    clusters = [(3, 256), (24, 256)] + ([] if plan.short else [(3, 4096)])  # 4096 partitions take a minute to settle
    for nodes, partitions in [(3, 256), (4, 64)] if plan.quick else clusters:
        with TorcCluster(plan.programs, "--partitions", str(partitions), "--shards", "1", nodes=nodes) as cluster:
            wait_until("settled leaders", functools.partial(leaders_stay, cluster, seconds))
            cpu_s, wakeups, sent = cluster.cpu_s(), cluster.wakeups(), loopback_bytes()
            time.sleep(seconds)
            rows.append({"nodes": nodes, "partitions": partitions, "cores": (cluster.cpu_s() - cpu_s) / seconds,
                         "wakeups": (cluster.wakeups() - wakeups) / seconds, "bytes": (loopback_bytes() - sent) / seconds,
                         "resident_bytes": cluster.resident_bytes() / nodes})
        plan.say(f"{nodes} nodes, {partitions} partitions: {rows[-1]['cores']:.1%} of a core, {rows[-1]['bytes']:,.0f} B/s")
    return {"seconds": seconds, "rows": rows}
