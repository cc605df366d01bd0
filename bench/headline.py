"""The comparisons that open the page. A row that fails or runs out of time is left out, and the other rows are still measured."""
import contextlib
import dataclasses
import functools
import signal
import time
import traceback
import typing

import costs
import datatypes
from parts import (NO_REWRITE, SMALL_MEMORY, Figures, Load, Plan, Result, alternate, bench, fill, into_page_cache, redis_benchmark,
                   running)
from sequences import Sequence
from servers import ERRORS, SLOTS, Failed, Kvrocks, Server, Torc, TorcAsOneRedis, TorcCluster, ValkeyCluster, ask, wait_until

KEYS = 1_000_000
CLUSTER_KEYS = 100_000
COLD_VALUE_BYTES = 400
COLD_FLAGS = *SMALL_MEMORY, "--shards", "2"  # as many as Kvrocks has workers
KVROCKS_FLAGS = "--rocksdb.block_cache_size", "64", "--workers", "2"  # the cache is the sum of SMALL_MEMORY
SYNCED = "--appendfsync", "always"
WAITAOF = " ; WAITAOF 1 1 0"  # only the peer gets it: two of three copies are synced, as when Torc replies
WARM_UP = 0.2  # as a share of one round
BETWEEN_ROUNDS_S = 0.2  # the expected time to start the generator and to see that a server is idle
SHORTEST_ROUND_S = 0.3
STEP_SHARE = 0.25  # the share of the time limit that one set-up or one row may take

Servers = typing.ContextManager[list[Server]]


class OutOfTime(Exception):
    """Not a subclass of Failed, which wait_until() would catch."""


@dataclasses.dataclass(frozen=True)
class Group:
    """Rows that share their servers."""
    title: str
    start: typing.Callable[[Plan], Servers]
    servers: int
    setup_s: float  # the expected time to start and fill the servers
    rows: dict[str, str]  # title: command
    prepare: typing.Callable[[Server], None] | None = None  # before each round


@contextlib.contextmanager
def one_node(plan: Plan, flags: tuple[str, ...] = ()) -> typing.Iterator[list[Server]]:
    with running(Torc(plan.programs, "--shards", "1", *flags), plan.others(*NO_REWRITE, *flags)) as servers:
        for server in servers:
            fill(plan, server, plan.size(KEYS))
        yield servers


@contextlib.contextmanager
def sorted_set(plan: Plan) -> typing.Iterator[list[Server]]:
    with running(Torc(plan.programs, "--shards", "1"), plan.others(*NO_REWRITE)) as servers:
        datatypes.fill_key(servers, "zset", plan.size(KEYS))
        yield servers


@contextlib.contextmanager
def beyond_memory(plan: Plan) -> typing.Iterator[list[Server]]:
    assert plan.programs.kvrocks
    with running(Torc(plan.programs, *COLD_FLAGS), [Kvrocks(plan.programs.kvrocks, *KVROCKS_FLAGS)]) as servers:
        for server, flush in zip(servers, ("SAVE", "FLUSHMEMTABLE")):
            fill(plan, server, plan.size(KEYS), f"--value-bytes {COLD_VALUE_BYTES}")
            ask(server.ports[0], flush)
        for server in servers:
            into_page_cache(server)
        yield servers


@contextlib.contextmanager
def three_nodes(plan: Plan, kind: type[TorcCluster] = TorcCluster, peer_flags: tuple[str, ...] = (),
                sharded: bool = False) -> typing.Iterator[list[Server]]:
    peer = ValkeyCluster(str(plan.programs.valkey), *NO_REWRITE, *peer_flags) if sharded else plan.replicated_peer(*peer_flags)
    with running(kind(plan.programs), [peer]) as servers:
        wait_until("transactions", lambda: ask(servers[0].ports[0], "MSET a 1 b 1"))
        if kind is TorcCluster:  # TorcAsOneRedis waits for that when it starts
            wait_until("settled leaders", lambda: costs.leaders_stay(servers[0], 2))
        for server in servers:
            fill(plan, server, plan.size(CLUSTER_KEYS))
        yield servers


def like_with_like() -> list[Group]:
    """The peer waits for a synced majority, or spreads its keys over three primaries, or both."""
    routed, plain = "valkey-benchmark SET key:{tag}:N VALUE", "valkey-benchmark SET key:N VALUE"
    mset = {"MSET of 10": "valkey-benchmark MSET" + " key:N VALUE" * 10 + WAITAOF}
    synced = functools.partial(three_nodes, peer_flags=SYNCED)
    return [Group("Three nodes, against WAITAOF", synced, 2, 15, {"SET": routed + WAITAOF, **mset}),
            Group("Three nodes as one Redis, against WAITAOF", functools.partial(synced, kind=TorcAsOneRedis), 2, 15, {"SET": plain + WAITAOF, **mset}),
            Group("Three nodes, against a cluster", functools.partial(three_nodes, sharded=True), 2, 20, {"SET": routed}),
            Group("Three nodes, against a cluster with WAITAOF", functools.partial(synced, sharded=True), 2, 20, {"SET": routed + WAITAOF})]


def sequence_for(plan: Plan, server: Server, request: str) -> Sequence:
    """valkey-benchmark draws a {tag} from all slots, so it takes fewer numbers to make about as many keys."""
    assert plan.programs.valkey_benchmark
    if isinstance(server, TorcCluster):
        request = request.removesuffix(WAITAOF)
    elif not isinstance(server, ValkeyCluster):
        request = request.replace("{tag}", "plain")
    return Sequence(plan.programs.valkey_benchmark, request, max(1, plan.size(CLUSTER_KEYS) // (SLOTS if "{tag}" in request else 1)))


def groups(plan: Plan) -> list[Group]:
    keys, few, servers = plan.size(KEYS), plan.size(CLUSTER_KEYS), 3 if plan.programs.valkey else 2
    cold = f"torc bench get -P 16 --keys {keys} --value-bytes {COLD_VALUE_BYTES}"
    replicated = {"GET": f"torc bench get --keys {few}", "SET": f"torc bench set --keys {few}",
                  "MSET of 10": f"redis-benchmark -r {few} MSET" + " key:N VALUE" * 10}
    every = [
        Group("One node", one_node, servers, 15, {
            "GET": f"torc bench get --keys {keys}", "SET": f"torc bench set --keys {keys}",
            "pipelined GET": f"torc bench get -P 16 --keys {keys}", "pipelined SET": f"torc bench set -P 16 --keys {keys}"}),
        Group("One node, synced", functools.partial(one_node, flags=SYNCED), servers, 25, {
            "SET": f"torc bench set --keys {keys}", "pipelined SET": f"torc bench set -P 16 --keys {keys}"}),
        Group("Large sorted set", sorted_set, servers, 25, {"pipelined ZADD": f"redis-benchmark -P 16 -r {keys} ZADD zset N element:N"}),
        Group("Beyond memory", beyond_memory, 2, 40, {"pipelined GET, uniform": cold, "pipelined GET, zipf": f"{cold} --spread zipf"},
              into_page_cache),
        Group("Three nodes", three_nodes, 2, 15, replicated),
        Group("Three nodes as one Redis", functools.partial(three_nodes, kind=TorcAsOneRedis), 2, 15, replicated),
        *(like_with_like() if plan.programs.valkey_benchmark else [])]
    return [group for group in every if plan.programs.kvrocks or group.start is not beyond_memory]


def warmed_up(plan: Plan, server: Server, command: str, seconds: float) -> Load:
    """Warms the server up, and returns a load that runs the command for about `seconds`."""
    if command.startswith("valkey-benchmark "):
        sequence = sequence_for(plan, server, command.removeprefix("valkey-benchmark "))
        sequence.send_for(server, 1)
        server.settle()
        return functools.partial(sequence.send_for, server, max(1, int(seconds)))
    if command.startswith("torc bench "):
        arguments = command.removeprefix("torc bench ")
        bench(plan, server, f"{arguments} --for {WARM_UP * seconds * 1000:.0f}ms", may_stall=True)
        server.settle()
        return functools.partial(bench, plan, server, f"{arguments} --for {seconds * 1000:.0f}ms")
    words, least = datatypes.expand(command)[1:], 800 if " -P " in command else 100  # enough to occupy all clients
    last = redis_benchmark(server, 4 * least, *words)

    def run(length_s: float) -> Figures:
        """redis-benchmark has no duration option, so the last rate determines the number of requests."""
        nonlocal last
        last = redis_benchmark(server, max(1, round(last["per_s"] * length_s / least)) * least, *words)
        return last

    run(WARM_UP * seconds)
    server.settle()
    return functools.partial(run, seconds)


def round_s(plan: Plan, left_s: float, rows: int, ahead: list[Group]) -> float:
    """Returns the round length that fits `rows` more rows of the first group, and all later groups, into `left_s`."""
    current, *later = ahead
    loads = rows * current.servers + sum(len(group.rows) * group.servers for group in later)
    load_s = (left_s - sum(group.setup_s for group in later) * plan.size(KEYS) / KEYS) / (loads + 1)  # one load is a reserve
    fits_s = (load_s - (plan.rounds() + 1) * BETWEEN_ROUNDS_S) / (plan.rounds() + WARM_UP)
    return max(SHORTEST_ROUND_S, min(plan.round_s(), fits_s))


@contextlib.contextmanager
def step(plan: Plan, title: str, deadline: float) -> typing.Iterator[None]:
    """Limits the time of the block. Reports and suppresses its failure."""
    def expire(*_: object) -> None:
        raise OutOfTime("raise --within")

    signal.signal(signal.SIGALRM, expire)
    signal.alarm(max(1, round(min(deadline - time.monotonic(), STEP_SHARE * plan.within_s))))
    try:
        yield
    except (OutOfTime, *ERRORS):
        plan.say(f"{title} FAILED\n{traceback.format_exc()}")
    finally:
        signal.alarm(0)


def measure(plan: Plan) -> Result:
    deadline, every, cases = time.monotonic() + plan.within_s, groups(plan), []
    missing = [f"{group.title}: {title}" for group in every for title in group.rows]
    for number, group in enumerate(every):
        if time.monotonic() > deadline:
            break
        with contextlib.ExitStack() as stack:
            servers: list[Server] = []
            with step(plan, group.title, deadline):
                servers = stack.enter_context(group.start(plan))
                plan.say(f"{group.title}: filled in {sum(one.cpu_s() for one in servers):.1f} s of server CPU")
            for done, (title, command) in enumerate(group.rows.items()):
                if not servers or time.monotonic() > deadline:
                    break
                seconds = round_s(plan, deadline - time.monotonic(), len(group.rows) - done, every[number:])
                with step(plan, title, deadline):
                    loads = {one.name: (one, warmed_up(plan, one, command, seconds)) for one in servers}
                    cases.append({"group": group.title, **alternate(plan, title, command, loads, plan.rounds(), group.prepare)})
                    missing.remove(f"{group.title}: {title}")
    if not cases:
        raise Failed("no row was measured")
    return {"cases": cases, "missing": missing, "keys": plan.size(KEYS), "cold_bytes": plan.size(KEYS) * COLD_VALUE_BYTES,
            "flags": " ".join(COLD_FLAGS), "kvrocks_flags": " ".join(KVROCKS_FLAGS)}
