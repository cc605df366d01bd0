#!/usr/bin/python3
"""Lists the data commands whose cost grows faster than the catalog says. Exits 1 if there is one.

Each command's recipe (test/lib/recipes.py) runs on three nodes: a small one, one with ten times the keys, and one whose string and
collections are ten times as long. Ranges have ten elements on all of them. The cost is the CPU time of the threads that run
commands and read the disk. It is the least of several rounds, since background work and other programs can only add to it.
Those threads also sweep deleted collections, so a round waits for the sweep. Other background work can outlast a series of rounds,
so a command above its limit gets further series after a pause, on all three nodes.

A cost that is constant or logarithmic grows about 1 to 1.25 times, a linear one 10 to 12.5 times, and a quadratic one 100 times.
The limits lie halfway between these on a logarithmic scale: 3.2 and 32 times. The catalog leaves out copying the request and the reply,
so a command whose bytes grow may be linear too.

First it judges three commands by a wrong complexity, and stops unless it lists them.
"""
import argparse
import contextlib
import dataclasses
import glob
import itertools
import math
import os
import re
import sys
import time
import typing

from servers import WAIT_S, Failed, Programs, Torc, ask, wait_until

sys.path.append(os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "test", "lib"))

import recipes
from resp import Conn, encode
from scanner import Scanner

FACTOR = 10
KEYS = ELEMENTS = 10_000
STRING_BYTES = 100_000
REACH = 10
ROUNDS = 5  # in a series
SERIES_MAX = 3
PAUSE_S = 2
REQUESTS_MAX = 100  # in a round: enough to hide the cost of waking the node, and too few to change the size of a key
# RANDOMKEY chooses at random between a lookup in memory and a search on disk. The least of short rounds would be the luckiest one.
RANDOMKEY_REQUESTS = 1000
ROUND_S = 0.03  # of CPU time, at the slowest node
THREADS = ("(torc-shard)", "(torc-read)")
LOOK_S = 0.0005
READ_BYTES = 1 << 20
QUADRATIC = "local n = redis.call('LLEN', KEYS[1]) / 100 for i = 1, n * n * 10 do end return 1"
# Formulas in which N counts something of the request or the reply, and not of the key.
OTHER_N = re.compile(r"\bN (keys|values|conflicts|events|bytes in the reply)")


def words_of(path: str) -> list[str]:
    with open(path, encoding="utf-8") as file:
        return file.read().split()


class Node(Torc):
    """A node with its data. It is standalone, or the only member of a cluster."""

    def __init__(self, torcd: str, keys: int, scale: int, is_cluster: bool) -> None:
        super().__init__(Programs(torcd, torc=""), "--shards", "1", "--partitions", "16", "--fsync", "never")
        if is_cluster:
            peer = self.commands[0][self.commands[0].index("--peer-port") + 1]
            self.commands[0] += ["--expect", "1", "--join", f"127.0.0.1:{peer}"]
        self.keys, self.is_cluster = keys, is_cluster
        self.tasks: list[str] = []
        self.numbers = itertools.count()
        self.buffer = bytearray(READ_BYTES)
        self.data = recipes.Data("{one}", strings=REACH, string_bytes=scale * STRING_BYTES, value_bytes=scale * STRING_BYTES, keys=1,
                                 collections=1, elements=scale * ELEMENTS, element_bytes=16, new_bytes=16, reach=REACH)

    def fill(self) -> None:
        with Conn(self.ports[0]) as conn:
            recipes.create_shared(conn, self.is_cluster)
            recipes.write_all(conn, (("SET", f"key{n}", n) for n in range(self.keys)))
            self.data.fill_strings(conn)
            self.data.fill_collections(conn)
            self.data.prepare(conn)
        wait_until("a flush", lambda: ask(self.ports[0], "SAVE"))
        for task in glob.glob(f"/proc/{self.processes[0].pid}/task/*"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # another thread may exit
                self.tasks += [task] * (words_of(f"{task}/stat")[1] in THREADS)
        if not self.tasks:
            raise Failed(f"the node has no thread named {' or '.join(THREADS)}")

    def command_cpu_s(self) -> float:
        """Waits until the threads sleep: the kernel's figure for a running thread can be a tick behind."""
        deadline = time.monotonic() + WAIT_S
        while any(words_of(f"{task}/stat")[2] == "R" for task in self.tasks):
            if time.monotonic() > deadline:
                raise Failed(f"the node is still busy after {WAIT_S} s")
            time.sleep(LOOK_S)
        return sum(int(words_of(f"{task}/schedstat")[0]) for task in self.tasks) / 1e9

    def exchange(self, conn: typing.Any, commands: list[bytes]) -> tuple[int, list[typing.Any]]:
        """Returns the bytes that went either way, and the replies."""
        scanner, request = Scanner(), b"".join(commands)
        conn.send_raw(request)
        moved = len(request)
        while len(scanner.replies) < len(commands):
            if not (size := conn.sock.recv_into(self.buffer)):
                raise Failed("the node closed the connection")
            scanner.feed(self.buffer, size)
            moved += size
        return moved, scanner.replies

    def run(self, recipe: typing.Any, measured: typing.Any, requests: int) -> "Sample":
        """Runs the recipe with the form `measured` in its step, and the first form in the others."""
        numbers, sample, begin_s = list(itertools.islice(self.numbers, requests)), Sample(), self.command_cpu_s()
        with Conn(self.ports[0]) as conn:
            self.exchange(conn, [encode(*command) for command in [*recipe.on_connect, ["PING"]]])
            for step in recipe.steps:
                form = measured if measured in step.forms else step.forms[0]
                commands = [command for i in numbers for command in self.data.request(form, i)]
                before_s = self.command_cpu_s()
                moved, replies = self.exchange(conn, commands)
                if form is measured:
                    sample.cpu_s, sample.bytes = (self.command_cpu_s() - before_s) / requests, moved / requests
                if replies[-1].kind not in form.kinds or ("error" not in form.kinds and any(reply.error for reply in replies)):
                    raise Failed(f"{form.text}: {set(replies)}")
        sample.recipe_s = (self.command_cpu_s() - begin_s) / requests
        return sample


@dataclasses.dataclass(order=True)
class Sample:
    """For one request. Samples are ordered by their CPU time."""
    cpu_s: float = 0
    bytes: float = 0
    recipe_s: float = 0  # of all steps


def exponents(complexity: str, on_collection: bool) -> tuple[int, int]:
    """Returns whether the text lets the cost be linear (1) or not (0): in the number of keys, and in the size of the key."""
    if on_collection and "O(1) for a collection" in complexity:
        return 0, 0
    formulas = re.sub(r"log ?(N|\(N\))", "", complexity)
    in_size = re.search(r"O\([^)]*N", formulas) and not OTHER_N.search(complexity)
    return int("keys in the database" in complexity), int(bool(in_size))


def judge(nodes: list[Node], recipe: typing.Any, form: typing.Any, complexity: str) -> tuple[str, list[str]]:
    """Returns a line of figures, and the dimensions in which the cost grows too fast."""
    def one_round(requests: int) -> list[Sample]:
        # An idle sweep would start within the time of the DEL that gives it work. A busy one mostly rests.
        if form.name != "del":
            wait_until("the end of the sweep", lambda: not any(node.info("sweep_waiting") for node in nodes))
        return [node.run(recipe, form, requests) for node in nodes]

    one_round(1)  # loads the keys
    slowest_s = max(sample.recipe_s for sample in one_round(1))
    requests = RANDOMKEY_REQUESTS if form.name == "randomkey" else max(1, min(REQUESTS_MAX, int(ROUND_S / slowest_s)))
    rounds: list[list[Sample]] = []
    while True:
        rounds += [one_round(requests) for _ in range(ROUNDS)]
        line, too_fast = compare(rounds, recipe, form, complexity)
        if not too_fast or len(rounds) == SERIES_MAX * ROUNDS:
            return line + (f" ({len(rounds)} rounds)" if len(rounds) > ROUNDS else ""), too_fast
        time.sleep(PAUSE_S)


def compare(rounds: list[list[Sample]], recipe: typing.Any, form: typing.Any, complexity: str) -> tuple[str, list[str]]:
    """Compares the nodes' cheapest samples. Returns what judge() does."""
    small, *large = (min(samples) for samples in zip(*rounds))
    line, too_fast = f"{form.text[:44]:44} {small.cpu_s * 1e6:9.1f} us", []
    for dimension, sample, exponent in zip(("keys", "size"), large, exponents(complexity, recipe.on_collections)):
        copies = sample.bytes > math.sqrt(FACTOR) * small.bytes
        growth, limit = sample.cpu_s / small.cpu_s, FACTOR ** (max(exponent, copies) + 0.5)
        line += f"  {dimension} x{growth:5.1f} of {limit:4.1f}"
        too_fast += [dimension] * (growth > limit)
    return f"{line}  {complexity}", too_fast


def check_planted(nodes: list[Node]) -> None:
    sha = ask(nodes[0].ports[0], f'SCRIPT LOAD "{QUADRATIC}"')[0]
    for node in nodes[1:]:
        ask(node.ports[0], f'SCRIPT LOAD "{QUADRATIC}"')
    for text, complexity, dimension in (("nil LPOS $l absent", "O(log N)", "size"), ("list KEYS *:1", "O(1)", "keys"),
                                        (f"int EVALSHA {sha} 1 $l", "O(N)", "size")):
        recipe = recipes.Recipe(text)
        line, too_fast = judge(nodes, recipe, recipe.steps[0].forms[0], complexity)
        print("planted:", line, flush=True)
        if too_fast != [dimension]:
            raise Failed(f"the planted discrepancy is in {dimension}, but was found in {too_fast}")


def complexities(port: int) -> dict[str, str]:
    with Conn(port) as conn:
        conn.must("HELLO", 3)
        docs = conn.must("COMMAND", "DOCS")
    for doc in list(docs.values()):
        docs.update(doc.get(b"subcommands", {}))
    return {name.decode(): doc[b"complexity"].decode() for name, doc in docs.items()}


def complexity_of(form: typing.Any, catalog: dict[str, str]) -> str:
    """A command such as EXEC or REQ costs what the one does that it runs. The script of the recipes runs one GET."""
    if not catalog[form.name].startswith("That of"):
        return catalog[form.name]
    inner = [word for word in form.text.lower().split() if word in catalog and word not in (form.name, "multi")]
    return catalog[inner[0] if inner else "get"]


def measure(torcd: str, is_cluster: bool, chosen: list[tuple[typing.Any, typing.Any]]) -> list[str]:
    """Returns the lines of the forms that grow too fast."""
    found = []
    with contextlib.ExitStack() as stack:
        nodes = [Node(torcd, keys, scale, is_cluster) for keys, scale in ((KEYS, 1), (FACTOR * KEYS, 1), (KEYS, FACTOR))]
        for node in nodes:
            stack.enter_context(node)
        for node in nodes:
            node.fill()
        check_planted(nodes)
        catalog = complexities(nodes[0].ports[0])
        for recipe, form in chosen:
            line, too_fast = judge(nodes, recipe, form, complexity_of(form, catalog))
            print("TOO FAST" if too_fast else "        ", line, flush=True)
            found += [line] * bool(too_fast)
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("torcd")
    parser.add_argument("command", nargs="*", type=str.lower, help="as the catalog names it, such as lrem or 'xinfo|stream' (default: all)")
    parser.add_argument("--cluster", action="store_true", help="measure members of clusters of one; otherwise only where a command needs that")
    args = parser.parse_args()
    if unknown := set(args.command) - {name for recipe in recipes.ALL for name in recipe.names}:
        parser.error(f"no recipe has {', '.join(sorted(unknown))}")
    chosen = [(recipe, form) for recipe in recipes.ALL for step in recipe.steps for form in step.forms
              if not recipe.last and (not args.command or form.name in args.command)]
    found = []
    for is_cluster in False, True:
        if some := [(recipe, form) for recipe, form in chosen if (args.cluster or recipe.needs_cluster) == is_cluster]:
            found += measure(os.path.abspath(args.torcd), is_cluster, some)
    print(f"\n{len(found)} of {len(chosen)} requests grow faster than the catalog says", *found, sep="\n")
    return int(bool(found))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failed, OSError) as error:
        sys.exit(f"bench/growth.py: {error}")
