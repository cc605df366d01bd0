"""The measurements of strings, one function for each section of the page. They return raw figures; report.py turns these into text."""
import concurrent.futures
import contextlib
import csv
import dataclasses
import functools
import itertools
import json
import os
import tempfile
import time
import typing

from servers import (EtcdCluster, Failed, Programs, Redis, RedisWithReplicas, Server, Torc, TorcAsEtcd, TorcAsOneRedis, TorcCluster, ask,
                     etcd_leader, output, wait_until)

Figures = dict[str, float]
Rounds = dict[str, list[Figures]]  # by server
Result = dict[str, typing.Any]  # one part's results, as stored in JSON
Load = typing.Callable[[], Figures]
Probes = dict[str, tuple[str, typing.Sequence[typing.Sequence[int]]]]  # by row: the command that selects a keyspace, and each client's keys

NO_REWRITE = "--auto-aof-rewrite-percentage", "0"
SMALL_MEMORY = "--table-memory", "32mb", "--cache-memory", "16mb", "--block-cache-memory", "16mb"
SMALL_TABLE = "--table-memory", "8mb", "--shards", "1"
SCRIPT = "local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 600) return n"
PROBE_KEYS = 2000  # enough to hit every partition
PROBE_CLIENTS = 100
ROUND_S = 5


@dataclasses.dataclass(frozen=True)
class Plan:
    programs: Programs
    say: typing.Callable[[str], None]
    quick: bool
    scale: float
    short: bool
    within_s: int  # the time limit of the headline
    full_round_s: float = ROUND_S
    cases: tuple[str, ...] = ()  # of the sweep; empty: all

    def size(self, full: int) -> int:
        return max(1, round(full * self.scale) // (50 if self.quick else 1))

    def requests(self, short: int) -> int:
        """Returns the size of a round for a generator that has no duration option."""
        return self.size(short if self.quick or self.short else round(2 * self.full_round_s * short))

    def rounds(self) -> int:
        return 1 if self.quick else 2 if self.short else 5

    def round_s(self) -> float:
        return 0.3 if self.quick else 1 if self.short else self.full_round_s

    def time(self, full: str = "") -> str:
        return full if full and not (self.quick or self.short) else f"{self.round_s() * 1000:.0f}ms"

    def others(self, *flags: str, tls: bool = False) -> typing.Iterator[Server]:
        for name, program in ("Redis", self.programs.redis), ("Valkey", self.programs.valkey):
            if program:
                yield Redis(name, program, *flags, tls=tls)

    def replicated_peer(self, *flags: str) -> Server:
        name, program = ("Valkey", self.programs.valkey) if self.programs.valkey else ("Redis", self.programs.redis)
        return RedisWithReplicas(name, program, *NO_REWRITE, *flags)


def bench(plan: Plan, server: Server, arguments: str, *options: str, port: int = 0, may_stall: bool = False) -> Figures:
    """One run of `torc bench`. Requests that a stalled server leaves unanswered count in the latencies; errors end the part."""
    command = [plan.programs.torc, "-p", str(port or server.ports[0]), "--json", "--timeout", "60s", *options, "bench", *arguments.split()]
    report = json.loads(output(*command, codes=(0, 2)) or "{}")
    if not report or report["first_error"] or report["missing"]:
        raise Failed(f"{server.name}: torc bench {arguments}: {report.get('first_error')}, {report.get('missing')} keys missing")
    every = report["all"]
    if not every["per_second"]:
        if may_stall:  # a fill or a warm-up, whose result is not used
            return {}
        raise Failed(f"{server.name}: torc bench {arguments}: no request was answered")
    return {"requests": every["requests"], "per_s": every["per_second"], "generator": report["load_busy"],
            **{name: us / 1000 for name, us in every["latency_us"].items()}}


def fill(plan: Plan, server: Server, keys: int, arguments: str = "") -> None:
    """Creates the keys with a short read load, since `torc bench` first writes any missing keys."""
    bench(plan, server, f"get --keys {keys} --for 300ms {arguments}", may_stall=True)


def check_keys(server: Server, keys: int) -> None:
    if (found := int(ask(server.ports[0], "DBSIZE")[0])) != keys:
        raise Failed(f"{server.name} has {found} of {keys} keys")


def redis_benchmark(server: Server, requests: int, *arguments: str) -> Figures:
    """Version 7.0 has no --seed, and draws its keys from the time XOR its process id, which often repeats. A repeated ZADD or DEL
    changes nothing and is far cheaper. So a shell becomes the load only if that number is new for the server."""
    script = 'seed=$(($(date +%s) ^ $$)); case " $0 " in *" $seed "*) exit;; esac; echo $seed; exec redis-benchmark "$@"'
    text = ""
    while not text:
        text = output("sh", "-c", script, " ".join(server.seeds), "-p", str(server.ports[0]), "--csv", "-n", str(requests), *arguments)
    server.seeds.append(text.split()[0])
    row = list(csv.reader(text.splitlines()))[-1]
    return {"requests": requests, "per_s": float(row[1])}


def etcd_load(plan: Plan, server: Server, arguments: str) -> Figures:
    if not plan.programs.etcd_load:
        raise Failed("etcd's Go client is not installed")
    ports = server.etcd_ports if isinstance(server, TorcAsEtcd) else server.ports
    return dict(json.loads(output(plan.programs.etcd_load, *arguments.split(), f"127.0.0.1:{ports[etcd_leader(ports)]}")))


def alternate(plan: Plan, title: str, command: str, loads: dict[str, tuple[Server, Load]], rounds: int,
              prepare: typing.Callable[[Server], None] | None = None) -> Result:
    """Runs each load once a round, in an order that rotates, so that a drift of the machine affects all servers alike.
    `prepare` runs before each load, and is not measured."""
    found: Rounds = {name: [] for name in loads}
    names = list(loads)
    for number in range(rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            server, load = loads[name]
            if prepare:
                prepare(server)
            before_s = server.cpu_s()
            figures = load()
            server.settle()
            found[name].append({**figures, "cpu_us": (server.cpu_s() - before_s) / figures["requests"] * 1e6})
    plan.say(f"{title}: " + "; ".join(name + "".join(f" {one['per_s']:,.0f}" for one in found[name]) for name in names))
    return {"title": title, "command": command, "rounds": found}


def compare(plan: Plan, servers: list[Server], title: str, arguments: str, rounds: int) -> Result:
    loads: dict[str, tuple[Server, Load]] = {one.name: (one, functools.partial(bench, plan, one, arguments)) for one in servers}
    return alternate(plan, title, arguments, loads, rounds)


@contextlib.contextmanager
def running(first: Server, others: typing.Iterable[Server]) -> typing.Iterator[list[Server]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(server) for server in itertools.chain([first], others)]


def other_loads(plan: Plan) -> Result:
    keys, rounds = plan.size(100_000), plan.rounds()
    common = f"--for {plan.time()}"
    some = f"--keys {keys} {common}"
    with running(Torc(plan.programs, "--fsync", "always"), plan.others(*NO_REWRITE, "--appendfsync", "always")) as servers:
        cases = [compare(plan, servers, f"SET, `fsync always`, depth {depth}", f"set -P {depth} {some}", rounds) for depth in (1, 16)]
    with tempfile.TemporaryDirectory() as folder:
        cert, key = f"{folder}/cert", f"{folder}/key"
        output("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "1", "-subj",
               "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert)
        files = "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert
        with running(Torc(plan.programs, "--tls", "optional", *files), plan.others(*NO_REWRITE, *files, tls=True)) as servers:
            requests = plan.requests(200_000)
            for server in servers:
                fill(plan, server, keys)
                sha = ask(server.ports[0], f'SCRIPT LOAD "{SCRIPT}"')[0]
            cases.append(compare(plan, servers, "GET, one client", f"get -c 1 {some}", rounds))
            cases.append(alternate(plan, "GET over TLS", f"get --tls {some}", {
                one.name: (one, functools.partial(bench, plan, one, f"get {some}", "--tls", "--cacert", cert, port=one.tls_port))
                for one in servers}, rounds))
            script = f"-P 16 -r {keys} EVALSHA {sha} 1 n:__rand_int__"
            cases.append(alternate(plan, "script", f"redis-benchmark -n {requests} {script.replace(sha, 'SHA')}", {
                one.name: (one, functools.partial(redis_benchmark, one, requests, *script.split())) for one in servers}, rounds))
    return {"common": common, "cases": cases}


def three_nodes(plan: Plan) -> Result:
    keys, cases = plan.size(100_000), []
    common = f"--keys {keys} --for {plan.time()}"
    with running(TorcAsEtcd(plan.programs, "--fsync", "always"), [EtcdCluster()] if plan.programs.etcd_load else []) as (torc, *others):
        make_quorum_keyspace(torc)
        for keyspace in "0", "quorum":
            fill(plan, torc, keys, f"-n {keyspace}")
        stores = {"etcd API": torc, "etcd": others[0]} if others else {}
        for server in stores.values():
            etcd_load(plan, server, f"fill --keys {keys}")
        for title, arguments in ("write, 200 clients", "set -c 200"), ("write, 10 clients", "set -c 10"), ("read, 200 clients", "get -c 200"):
            arguments += " " + common
            loads: dict[str, tuple[Server, Load]] = {"strong": (torc, functools.partial(bench, plan, torc, arguments)),
                                                     "quorum": (torc, functools.partial(bench, plan, torc, arguments, "-n", "quorum"))}
            loads |= {name: (server, functools.partial(etcd_load, plan, server, arguments)) for name, server in stores.items()}
            cases.append(alternate(plan, title, arguments, loads, plan.rounds()))
    return {"common": common, "cases": cases}


def make_quorum_keyspace(cluster: Server) -> None:
    """Retries, because a new cluster refuses quorum keyspaces until the nodes have agreed on their features."""
    wait_until("a quorum keyspace", lambda: ask(cluster.ports[0], "KEYSPACE CREATE quorum MODE quorum"))
    for port in cluster.ports:
        write(port, "KEYSPACE USE quorum", range(PROBE_KEYS))


def write(port: int, use: str, keys: typing.Sequence[int]) -> float:
    """Repeats one pipeline of writes until all succeed, and returns the time of success."""
    wait_until("writes", lambda: ask(port, use, *(f"SET probe:{key} 1" for key in keys)))
    return time.monotonic()


def memory(plan: Plan) -> Result:
    """Runs one server at a time. Redis keeps its default AOF rewrites, which shorten its restart."""
    keys, found = plan.size(2_000_000), {}
    arguments = f"get -P 16 --keys {keys} --for {plan.time('2s')}"
    for server in Torc(plan.programs), *plan.others():
        with server:
            empty = server.resident_bytes()
            fill(plan, server, keys)
            if isinstance(server, Redis):
                wait_until("the end of the rewrite", lambda: server.info("aof_rewrite_in_progress") == 0)
            server.settle()
            used, before = server.resident_bytes() - empty, bench(plan, server, arguments)
            server.kill(0)
            began = time.monotonic()
            server.start()
            restart_s = time.monotonic() - began
            check_keys(server, keys)
            after = bench(plan, server, arguments)
            found[server.name] = {"key_bytes": used / keys, "restart_s": restart_s, "after": after["per_s"] / before["per_s"]}
            plan.say(f"{server.name}: {used / keys:.0f} bytes a key, restart in {restart_s:.1f} s")
    return {"keys": keys, "command": arguments, "servers": found}


def tables(server: Server) -> str:
    return f"{server.dir}/data/{'rocks' if isinstance(server, Torc) else 'db'}"


def await_compactions(server: Server) -> None:
    """Waits until the server is idle and its tables stay as they are. A compaction that waits for the disk uses little CPU."""
    def sizes() -> dict[str, int]:
        return {entry.name: entry.stat().st_size for entry in os.scandir(tables(server)) if entry.name.endswith((".sst", ".blob"))}

    def settled() -> bool:
        before = sizes()
        return server.settle(window_s=0.5) and sizes() == before

    wait_until(f"the compactions of {server.name}", settled)


def into_page_cache(server: Server) -> None:
    """Belongs before each round: reads can start a compaction, and some systems drop idle pages within seconds."""
    await_compactions(server)
    folder = tables(server)
    for name in os.listdir(folder):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), open(f"{folder}/{name}", "rb") as file:  # compactions delete files
            while file.read(1 << 20):
                pass


def tail_latency(plan: Plan) -> Result:
    """Loads each server at the same fixed rate: first without background work, then during flushes or AOF rewrites."""
    keys, rows = plan.size(1_000_000), list[Result]()
    arguments = f"a --spread uniform --rate {plan.size(20_000)} --keys {keys} --for {plan.time('30s')}"

    def measure(server: Server, work: str, counter: str = "") -> None:
        before = server.info(counter) if counter else 0
        with concurrent.futures.ThreadPoolExecutor() as pool:
            load = pool.submit(bench, plan, server, arguments)
            if counter and isinstance(server, Redis):
                time.sleep(0.1 if plan.quick else 1)
                ask(server.ports[0], "BGREWRITEAOF")
        row: Result = {"server": server.name, "work": work, "times": server.info(counter) - before if counter else None}
        rows.append(row | load.result())
        plan.say(f"{server.name}, {work}: p99 {rows[-1]['p99']:.2f} ms")

    for flags, work, counter in ((), "none", ""), (SMALL_TABLE, "flushes", "flushes"):
        with Torc(plan.programs, *flags) as server:
            fill(plan, server, keys)
            server.settle(limit_s=10, window_s=0.3)
            measure(server, work, counter)
    for other in plan.others(*NO_REWRITE):
        with other as server:
            fill(plan, server, keys)
            server.settle()
            measure(server, "none")
            measure(server, "AOF rewrites", "aof_rewrites")
    return {"command": arguments, "flags": " ".join(SMALL_TABLE), "rows": rows}


def kills(plan: Plan, torc: Server, probes: Probes) -> dict[str, list[float]]:
    """Kills the nodes in turn, or always the home's leader. Returns the seconds until all writes of each probe have succeeded."""
    found: dict[str, list[float]] = {name: [] for name in probes}
    with concurrent.futures.ThreadPoolExecutor(2 * PROBE_CLIENTS + 1) as pool:
        for kill in range(plan.rounds()):
            torc.start()
            victim = 0 if isinstance(torc, TorcAsOneRedis) else kill % 3
            survivor = torc.ports[(victim + 1) % 3]
            write(survivor, "SELECT 0", range(PROBE_KEYS))
            began = time.monotonic()
            torc.kill(victim)
            ends = {name: [pool.submit(write, survivor, use, keys) for keys in clients] for name, (use, clients) in probes.items()}
            for name, futures in ends.items():
                found[name].append(max(future.result() for future in futures) - began)
    return found


def failover(plan: Plan) -> Result:
    clients, singles = f"{PROBE_CLIENTS} clients with one key each", [[PROBE_KEYS + client] for client in range(PROBE_CLIENTS)]
    with TorcCluster(plan.programs) as torc:
        make_quorum_keyspace(torc)
        found = kills(plan, torc, {f"quorum, {clients}": ("KEYSPACE USE quorum", singles), f"strong, {clients}": ("SELECT 0", singles),
                                   f"strong, one pipeline of {PROBE_KEYS:,} keys": ("SELECT 0", [range(PROBE_KEYS)])})
    with TorcAsOneRedis(plan.programs) as torc:
        found |= kills(plan, torc, {f"`redis-mode standalone`, {clients}": ("SELECT 0", singles)})
    if plan.programs.etcd_load:
        etcd, times = EtcdCluster(), found.setdefault("etcd, one `etcdctl put`", [])
        with etcd:
            for _ in range(plan.rounds()):
                etcd.start()
                leader, began = etcd.leader(), time.monotonic()
                etcd.kill(leader)
                wait_until("a write", lambda: etcd.control((leader + 1) % 3, "--command-timeout", "100ms", "put", "probe", "1"))
                times.append(time.monotonic() - began)
    plan.say("; ".join(name + "".join(f" {took:.2f} s" for took in times) for name, times in found.items()))
    return {"kills": plan.rounds(), "seconds": found}


def operations(plan: Plan) -> Result:
    keys, found = plan.size(1_000_000), {}

    def timed(cluster: Server, *words: str) -> float:
        began = time.monotonic()
        output(plan.programs.torc, "-p", str(cluster.ports[0]), "--timeout", "60s", *words)
        return time.monotonic() - began

    with tempfile.TemporaryDirectory() as folder:
        with TorcCluster(plan.programs) as cluster:
            fill(plan, cluster, keys)
            cluster.settle()
            found["backup_s"] = timed(cluster, "backup", "create", f"{folder}/backup")
        with TorcCluster(plan.programs) as cluster:
            found["restore_s"] = timed(cluster, "backup", "restore", f"{folder}/backup")
            check_keys(cluster, keys)
    plan.say(f"backup {found['backup_s']:.1f} s, restore {found['restore_s']:.1f} s")
    return {"keys": keys, **found}
