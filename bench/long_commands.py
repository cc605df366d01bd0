"""The CPU time of one long command on three nodes, at a tenth of its size and at its full size."""
import socket
import statistics
import threading
import typing

from parts import Plan, Result
from servers import WAIT_S, Failed, Server, TorcCluster, ask

FILL_STEP = 2000


class Case(typing.NamedTuple):
    title: str
    sizes: tuple[int, int]  # in one partition, and spread
    fill: str  # Lua that adds element i, whose name is m. It runs for a tenth more elements than the command takes.
    commands: typing.Callable[[int], list[str]]


def script(text: str) -> typing.Callable[[int], list[str]]:
    return lambda n: [f'EVAL "local n, call = {n}, redis.call {text}" 2 a b']


CASES = [
    Case("A script pops and pushes one by one", (50_000, 50_000), "call('ZADD', 'a', i, m)",
         script("for i = 1, n do call('RPUSH', 'b', call('ZPOPMIN', 'a')[1]) end")),
    Case("A script moves jobs of 1 kB", (30_000, 30_000), "call('ZADD', 'a', i, m:rep(64))",
         script("local due = call('ZRANGEBYSCORE', 'a', 1, n) call('ZREMRANGEBYRANK', 'a', 0, #due - 1) "
                "for i = 1, #due, 100 do call('RPUSH', 'b', unpack(due, i, math.min(i + 99, #due))) end")),
    Case("A script trims jobs of six keys", (50_000, 20_000), "call('ZADD', 'a', i, m) call('HSET', m, 'data', i)",
         script("for _, m in ipairs(call('ZRANGE', 'a', 0, n - 1)) do call('HGET', m, 'parent') "
                "call('DEL', m, m .. 'a', m .. 'b', m .. 'c', m .. 'd', m .. 'e') end call('ZREMRANGEBYRANK', 'a', 0, n - 1)")),
    Case("`ZUNIONSTORE`", (300_000, 100_000), "if i <= n then call('ZADD', i % 2 == 0 and 'a' or 'b', i, m) end",
         lambda n: ["ZUNIONSTORE c 2 a b"]),
    Case("`XREADGROUP` without `COUNT`", (100_000, 100_000), "if i <= n then call('XADD', 'a', i, 'job', m) end",
         lambda n: ["XGROUP CREATE a g 0", "XREADGROUP GROUP g me STREAMS a >"]),
    Case("`EXEC` of `HSET`s", (100_000, 100_000), "", lambda n: ["MULTI", *(f"HSET {i} f v" for i in range(n)), "EXEC"])]


def run(cluster: Server, commands: list[str]) -> None:
    """Unlike ask(), it takes any number of commands, and replies that are arrays."""
    with socket.create_connection(("127.0.0.1", cluster.ports[0]), timeout=WAIT_S) as conn, conn.makefile("rb") as file:
        threading.Thread(target=conn.sendall, args=["\r\n".join([*commands, "PING", ""]).encode()], daemon=True).start()
        while (line := file.readline()) != b"+PONG\r\n":
            if not line or line.startswith(b"-"):
                raise Failed(f"{commands[-1]}: {line.decode().strip() or 'the connection was closed'}")


def cpu_ms(cluster: Server, db: int, case: Case, size: int) -> float:
    """All nodes count, until they are idle again."""
    select, end = f"SELECT {db}", size + size // 10
    ask(cluster.ports[0], select, "FLUSHDB")
    for first in range(1, end + 1, FILL_STEP):
        loop = f"for i = {first}, {min(first + FILL_STEP - 1, end)} do local m = ('%016d'):format(i) {case.fill} end"
        ask(cluster.ports[0], select, *script(loop)(size))
    commands = [select, *case.commands(size)]
    cluster.settle()
    before = cluster.cpu_s()
    run(cluster, commands)
    cluster.settle()
    return (cluster.cpu_s() - before) * 1000


def measure(plan: Plan) -> Result:
    rows = []
    for case in CASES:
        for db, keys in enumerate(("one partition", "spread")):
            with TorcCluster(plan.programs) as cluster:  # a new one, or compactions of earlier cases would count
                ask(cluster.ports[0], "KEYSPACE ALTER 0 PARTITIONS 1 FLUSH", "HSET a f v", "CLUSTER FEATURE 33")  # no case waits for a feature
                size = max(10, plan.size(case.sizes[db]))
                tenth, full = (statistics.median(cpu_ms(cluster, db, case, n) for _ in range(min(3, plan.rounds()))) for n in (size // 10, size))
                plan.say(f"{case.title}, {keys}: {tenth:.0f} and {full:.0f} ms")
                rows.append({"title": case.title, "keys": keys, "size": size, "tenth_ms": tenth, "full_ms": full})
    return {"rows": rows}
