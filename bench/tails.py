"""Latencies over time, while servers flush, compact, make snapshots and backups, rewrite their log or take in a node. A part of
bench/run.

Each server gets GETs and SETs at a fixed rate, half of what it can do (`torc bench`, open loop). Torc and Redis alone get the
same rate, one after the other; three nodes of Torc have their own, and so has Torc with a processor to spare (apart.py).
What the servers do meanwhile is asked ten times a second.
Beside the page: tails.csv has each second, tails-marks.csv what was begun and ended when, tails.svg shows both.

--tails names servers to measure, those that it does not name stay on the page as they are: a run of each takes a minute or two."""
import argparse
import contextlib
import csv
import dataclasses
import datetime
import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import threading
import time
import typing

import apart
import cluster
import tails_plot
from tails_plot import QUIET, Course, Mark, Second, Threads

Say = typing.Callable[[str], None]
Table = typing.Callable[[list[str], list[list[str]]], str]
Act = tuple[float, typing.Callable[[], None]]  # so many seconds after the load's begin

TORC, SPARE, REDIS, NODES = "Torc", "Torc, a processor to spare", "Redis", "Torc, three nodes"
SERVERS = {"torc": TORC, "spare": SPARE, "redis": REDIS, "nodes": NODES}  # as --tails names them
CLIENTS = 50
FEWER_KEYS = 10  # three nodes get a tenth
LOOK_S = 0.1
CALM_S = 4  # so long a snapshot waits for the end of a compaction
OTHER_S = 5  # so long another program computes


class Load:
    """Has a `torc` beside the servers' program, and asks the first of them."""

    args: argparse.Namespace
    ports: list[int]
    processes: list[subprocess.Popen[bytes]]
    wire: typing.BinaryIO | None = None
    serves = "torc-shard"  # the name of threads that answer clients

    def command(self, *words: str) -> list[str]:
        torc = os.path.join(os.path.dirname(self.args.torcd), "torc")
        return [torc, "-p", str(self.ports[0]), "--timeout", "5m", "--json", *words]

    def bench(self, keys: int, seconds: float, rate: int = 0) -> typing.Any:
        limit = ["--rate", str(rate)] if rate > 0 else []
        command = self.command("bench", "a", "--spread", "uniform", "--clients", str(CLIENTS), "--keys", str(keys), "--for",
                               f"{seconds}s", *limit)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        said = json.loads(done.stdout or "{}")
        behind = rate > 0 and "all" in said and said["all"]["errors"] == 0 and said["all"]["unanswered"] > 0
        if behind:  # a result like any other: its latencies show it
            print(f"  the servers fell behind: {said['all']['unanswered']:,} requests that were due are unanswered", file=sys.stderr)
        elif done.returncode != 0:
            raise SystemExit(f"the load failed: {said.get('all', '')} {said.get('first_error') or ''} {done.stderr}")
        return said

    def ask(self, *words: str) -> str:
        return subprocess.run(["redis-cli", "-p", str(self.ports[0]), *words], capture_output=True, text=True, check=True).stdout

    def info(self) -> dict[str, str]:
        """Over one connection, as a process each time would take too much of the processors."""
        if self.wire is None:
            with socket.create_connection(("127.0.0.1", self.ports[0]), timeout=60) as conn:
                self.wire = typing.cast(typing.BinaryIO, conn.makefile("rwb"))
        self.wire.write(b"INFO torc persistence\r\n")
        self.wire.flush()
        text = self.wire.read(int(self.wire.readline()[1:]) + 2).decode()
        return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)

    def works(self) -> set[str]:
        """What it does right now besides answering."""
        return set()

    def threads(self) -> Threads:
        """Since its start."""
        waited_ns, ran_ns = list[int](), {"rocksdb:low": 0, "torc-flush": 0}
        for process in self.processes:
            tasks = f"/proc/{process.pid}/task"
            for task in os.listdir(tasks):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended
                    with open(f"{tasks}/{task}/comm", encoding="utf-8") as file:
                        name = file.read().strip()
                    with open(f"{tasks}/{task}/schedstat", encoding="utf-8") as file:
                        ran, waited, _ = map(int, file.read().split())
                    if name == self.serves:
                        waited_ns.append(waited)
                    elif name in ran_ns:
                        ran_ns[name] += ran
        return Threads(statistics.mean(waited_ns) / 1e6, ran_ns["rocksdb:low"] / 1e6, ran_ns["torc-flush"] / 1e6)


class Alone(Load, cluster.Torc):
    """One node. At first its memory for new writes takes them all, so that it has nothing else to do."""

    title = TORC
    slowed = 0  # writes, while it flushed often

    def start(self) -> None:
        self.run_with()

    def run_with(self, *flags: str) -> None:
        self.ports, self.wire = cluster.free_ports(2), None
        self.spawn("n0", [self.args.torcd, "--port", str(self.ports[0]), "--peer-port", str(self.ports[1]), "--data-dir",
                          os.path.join(self.dir, "n0"), *flags])
        self.until("an answer", lambda: self.ask("PING").startswith("PONG"))
        self.last = self.threads()

    def flush_often(self) -> None:
        """The same data, and little memory for new writes."""
        process = self.processes.pop()
        process.terminate()
        process.wait()
        self.run_with("--table-memory", "16mb")

    def works(self) -> set[str]:
        """By the processor time of the threads that do it: a table may be frozen long before it is flushed."""
        info, before, some_ms = self.info(), self.last, LOOK_S * 1000 / 20
        self.last = self.threads()
        does = {"compaction": self.last.rocksdb_ms > before.rocksdb_ms + some_ms,
                "flush": self.last.flush_ms > before.flush_ms + some_ms,
                "snapshot": info["rdb_bgsave_in_progress"] == "1"}
        return {work for work, now in does.items() if now}


class Spare(Alone):
    """Its shard shares one processor with the load generator. Who uses it runs on the other one."""

    title = SPARE

    def run_with(self, *flags: str) -> None:
        with apart.on(apart.EVERY):  # it sizes itself by them
            super().run_with(*flags)
        apart.place(self.processes[0].pid)

    def bench(self, keys: int, seconds: float, rate: int = 0) -> typing.Any:
        with apart.on(apart.SERVING):
            return super().bench(keys, seconds, rate)

    def works(self) -> set[str]:
        apart.place(self.processes[0].pid)  # a snapshot has a new thread
        return super().works()


class Redis(Load, cluster.Redis):
    """One server, which rewrites its log only when it is told to."""

    serves = "redis-server"

    def start(self) -> None:
        self.ports = cluster.free_ports(1)
        self.spawn("redis", [self.args.redis_server, "--port", str(self.ports[0]), "--dir", self.dir, "--save", "", "--appendonly",
                             "yes", "--appendfsync", "everysec", "--auto-aof-rewrite-percentage", "0"])
        self.until("an answer", lambda: self.ask("PING").startswith("PONG"))

    def works(self) -> set[str]:
        return {"AOF rewrite"} if self.info()["aof_rewrite_in_progress"] == "1" else set()


class Three(Load, cluster.Torc):
    fsync = "everysec"


class Watch:
    """Notes when each kind of work begins and ends, and what threads had of the processors each second."""

    def __init__(self, server: Load) -> None:
        self.server, self.marks, self.over = server, list[Mark](), threading.Event()
        self.works, self.threads = set[str](), list[Threads]()
        server.works()  # what it did before is not counted
        self.began = time.monotonic()
        self.thread = threading.Thread(target=self.look)
        self.thread.start()

    def now(self) -> float:
        return time.monotonic() - self.began

    def look(self) -> None:
        since: dict[str, float] = {}
        last = self.server.threads()
        while True:
            over, now = self.over.is_set(), self.now()
            works = self.works = set() if over else self.server.works()
            if now >= len(self.threads) + (0.5 if over else 1):  # the last second ends with the load
                threads = self.server.threads()
                self.threads.append(threads.since(last))
                last = threads
            for name in works - since.keys():
                since[name] = now
            for name in since.keys() - works:
                self.marks.append(Mark(name, since.pop(name), now))
            if over:
                return
            time.sleep(LOOK_S)

    def during(self, name: str, work: typing.Callable[[], float | None]) -> None:
        """The work may return for how many ms writes waited."""
        begin = self.now()
        still_ms = work()
        self.marks.append(Mark(name, begin, self.now(), still_ms or 0))

    def after(self, work: str) -> None:
        """Waits until none is under way, but not for ever."""
        deadline = time.monotonic() + CALM_S
        while work in self.works and time.monotonic() < deadline:
            time.sleep(LOOK_S)

    def end(self) -> list[Mark]:
        self.over.set()
        self.thread.join()
        return sorted(self.marks, key=lambda mark: mark.begin_s)


@dataclasses.dataclass
class Plan:
    keys: int
    seconds: int  # of a server alone

    def at(self, share: float) -> float:
        return self.seconds * share


def follow(title: str, server: Load, plan: Plan, rate: int, acts: typing.Callable[[Watch], list[Act]]) -> Course:
    """One run of the load, with something done at some of its moments."""
    failed: list[BaseException] = []

    def act(watch: Watch) -> None:
        try:
            for at_s, work in acts(watch):
                time.sleep(max(0, at_s - watch.now()))
                work()
        except BaseException as error:  # raised below, by the thread that reports
            failed.append(error)

    server.bench(plan.keys, 3, rate)  # warm
    watch = Watch(server)
    thread = threading.Thread(target=act, args=(watch,))
    thread.start()
    try:
        report = server.bench(plan.keys, plan.seconds, rate)
    finally:
        thread.join()
        marks = watch.end()
    if failed:
        raise failed[0]
    seconds = [{name: Second(*(each["operations"][operation][key] for key in ("requests", "p50_us", "p99_us", "p99.9_us", "max_us")))
                for name, operation in (("GET", "read"), ("SET", "update"))} for each in report["each_second"]]
    return Course(title, rate, seconds, marks, watch.threads, [watch.began + i for i in range(len(seconds))])


def compute() -> None:
    """As a compaction does, at the same priority: but nothing of Torc has to do with it."""
    with subprocess.Popen(["nice", "-n", "5", sys.executable, "-c", "while True: pass"]) as program:
        time.sleep(OTHER_S)
        program.terminate()


def torc_alone(server: Alone, plan: Plan, rate: int) -> Course:
    """At first nothing but GETs and SETs, then another program beside them, then all that the server does itself."""
    calm, busy = (dataclasses.replace(plan, seconds=int(plan.at(share))) for share in (0.3, 0.7))
    quiet = follow(server.title, server, calm, rate, lambda watch: [
        (calm.seconds - OTHER_S - 1, lambda: watch.during("other program", compute))])
    server.flush_often()
    before = int(server.info()["writes_slowed"])
    course = quiet.then(torc_busy(server, busy, rate))
    server.slowed = int(server.info()["writes_slowed"]) - before
    return course


def torc_busy(server: Alone, plan: Plan, rate: int) -> Course:
    store = os.path.join(server.dir, "backup")

    def backup() -> float:
        shutil.rmtree(store, ignore_errors=True)  # all anew
        made = subprocess.run(server.command("backup", "create", store), stdout=subprocess.PIPE, check=True).stdout
        return float(json.loads(made)["still_us"]) / 1000

    def save(watch: Watch) -> None:
        watch.after("compaction")
        server.ask("BGSAVE")  # Watch sees how long it takes

    return follow(server.title, server, plan, rate, lambda watch: [
        *((plan.at(share), lambda: save(watch)) for share in (0.3, 0.4, 0.5, 0.6, 0.7)),
        (plan.at(0.8), lambda: watch.during("backup", backup))])


def redis_alone(server: Redis, plan: Plan, rate: int) -> Course:
    def rewrite() -> None:
        server.ask("BGREWRITEAOF")

    return follow(REDIS, server, plan, rate, lambda watch: [(plan.at(share), rewrite) for share in (0.25, 0.5, 0.75)])


def joined(server: Three) -> bool:
    """The fourth node has its part of the data, and leads its part."""
    moves = server.moves()
    return "cluster_size:4" in server.ask("CLUSTER", "INFO") and moves["under_way"] == 0 and moves["to_come"] == 0


def join(server: Three) -> None:
    server.grow()
    server.until("the moves' end", lambda: joined(server))


def three_nodes(server: Three, plan: Plan, rate: int) -> Course:
    return follow(NODES, server, plan, rate, lambda watch: [(plan.at(0.3), lambda: watch.during("node joins", lambda: join(server)))])


def most(server: Load, keys: int) -> float:
    """Requests a second when each client waits for its answer."""
    server.bench(keys, 1)  # makes the keys
    return float(server.bench(keys, 3)["all"]["per_second"])


def half(servers: typing.Sequence[Load], keys: int, say: Say) -> int:
    """Half of what the slowest does."""
    each = [most(server, keys) for server in servers]
    rate = max(100, int(min(each) / 2 / 100) * 100)
    say(f"  {' and '.join(f'{rps:,.0f}' for rps in each)} requests/s at most: {rate:,} are made")
    return rate


def summary(course: Course) -> list[list[str]]:
    """Medians of the seconds with each kind of work, and how many times those of quiet seconds they are."""
    rows = []
    for work in course.works():
        seconds = course.during(work)
        cells = []
        for command in "GET", "SET":
            for key in "p99_us", "p99_9_us":
                value, quiet = course.median(work, command, key), course.median(QUIET, command, key)
                cells.append(f"{value / 1000:.2f}" + (f" (**{value / quiet:.1f}**)" if quiet > 0 and work != QUIET else ""))
        longest = max(figures.max_us for second in seconds for figures in second.values())
        waited = f"{course.waited_ms(work):.0f}" if course.threads else ""
        rows.append([course.title, work, str(len(seconds)), *cells, f"{longest / 1000:.1f}", waited])
    return rows


EACH_SECOND = ["server", "second", "command", "requests", "p50_us", "p99_us", "p99.9_us", "max_us", "meanwhile", "shards_waited_ms",
               "rocksdb_ms", "flush_ms"]
MARKS = ["server", "work", "begin_s", "end_s", "still_ms"]


def keep(folder: str, courses: list[Course]) -> None:
    with open(os.path.join(folder, "tails.csv"), "w", encoding="utf-8", newline="") as file:
        rows = csv.writer(file, lineterminator="\n")
        rows.writerow(EACH_SECOND)
        for course in courses:
            for i, second in enumerate(course.seconds):
                threads = [f"{ms:.0f}" for ms in dataclasses.astuple(course.threads[i])] if i < len(course.threads) else [""] * 3
                for command, figures in second.items():
                    rows.writerow([course.title, i, command, *(f"{value:.0f}" for value in dataclasses.astuple(figures)),
                                   course.work(i), *threads])
    with open(os.path.join(folder, "tails-marks.csv"), "w", encoding="utf-8", newline="") as file:
        rows = csv.writer(file, lineterminator="\n")
        rows.writerow(MARKS)
        for course in courses:
            rows.writerows([course.title, mark.work, f"{mark.begin_s:.1f}", f"{mark.end_s:.1f}", f"{mark.still_ms:.1f}"] for mark in course.marks)
    with open(os.path.join(folder, "tails.svg"), "w", encoding="utf-8") as file:
        file.write(tails_plot.draw(courses))


def kept(folder: str) -> dict[str, Course]:
    """What keep() has written, by title."""
    courses: dict[str, Course] = {}
    try:
        with open(os.path.join(folder, "tails.csv"), encoding="utf-8") as file, \
                open(os.path.join(folder, "tails-marks.csv"), encoding="utf-8") as marks:
            for row in csv.DictReader(file):
                course = courses.setdefault(row["server"], Course(row["server"], 0, [], [], []))
                if row["command"] == "GET":
                    course.seconds.append({})
                    if row.get("flush_ms"):
                        course.threads.append(Threads(*(float(row[name]) for name in EACH_SECOND[9:])))
                course.seconds[-1][row["command"]] = Second(int(row["requests"]), *(float(row[name]) for name in EACH_SECOND[4:8]))
            for row in csv.DictReader(marks):
                mark = Mark(row["work"], float(row["begin_s"]), float(row["end_s"]), float(row.get("still_ms") or 0))
                courses[row["server"]].marks.append(mark)
    except FileNotFoundError:
        return {}
    return {title: dataclasses.replace(course, rate=rate_of(course)) for title, course in courses.items()}


def rate_of(course: Course) -> int:
    return round(statistics.median(sum(figures.requests for figures in second.values()) for second in course.seconds) / 100) * 100


def plan_of(args: argparse.Namespace) -> Plan:
    return Plan(100_000, 20) if args.quick else Plan(2_000_000, 45)


def measure(args: argparse.Namespace, wanted: list[str], plan: Plan, say: Say, rate: int) -> list[Course]:
    """rate: for one server alone, that of the others, as it is to have the same; 0: to be found out."""
    courses, servers = list[Course](), list[cluster.Cluster]()

    def opened(server: typing.Any) -> typing.Any:
        servers.append(server)
        return server

    def close() -> None:
        while servers:
            servers.pop().close()

    short = dataclasses.replace(plan, seconds=plan.seconds * 3 // 5)
    try:
        torc = opened(Alone(args)) if "torc" in wanted else None
        redis = opened(Redis(args)) if "redis" in wanted else None
        if len(servers) == 2 or (servers and rate == 0):
            rate = half([server for server in (torc, redis) if server is not None], plan.keys, say)
        if torc is not None:
            courses.append(torc_alone(torc, plan, rate))
            say(f"  writers waited for a flush {torc.slowed:,} times")
        if redis is not None:
            courses.append(redis_alone(redis, short, rate))
        close()  # the processors are the next ones'
        if "spare" in wanted:
            with apart.on(apart.SPARE):
                spare = opened(Spare(args))
                courses.append(torc_alone(spare, plan, half([spare], plan.keys, say)))
            close()
        if "nodes" in wanted:
            three, small = opened(Three(args)), dataclasses.replace(short, keys=plan.keys // FEWER_KEYS)
            courses.append(three_nodes(three, small, half([three], small.keys, say)))
        return courses
    finally:
        close()


def part(args: argparse.Namespace, say: Say, table: Table) -> str:
    plan, folder = plan_of(args), os.path.dirname(os.path.abspath(args.output))
    earlier = kept(folder)
    rate = next((earlier[title].rate for title in (REDIS, TORC) if title in earlier), 0)
    measured = measure(args, args.tails.split(","), plan, say, rate)
    all_of = {**earlier, **{course.title: course for course in measured}}
    courses = [all_of[title] for title in SERVERS.values() if title in all_of]
    rows = [row for course in courses for row in summary(course)]
    for row in rows:
        say("  " + ", ".join(row))
    keep(folder, courses)
    rates = "; ".join(f"{course.title}: {course.rate:,}" for course in courses)
    still = " and ".join(f"{ms:.1f}" for course in courses for ms in (mark.still_ms for mark in course.marks) if ms > 0)
    waited = f" For the moments of the backups writes waited {still} ms." if still else ""
    return ("## Latencies over time\n\n![p50, p99 and p99.9 of each second](tails.svg)\n\n"
            f"Measured on {datetime.date.today()}, one run. Requests a second: {rates}.{waited}\n\n" +
            table(["server", "meanwhile", "seconds", "GET p99 ms", "GET p99.9 ms", "SET p99 ms", "SET p99.9 ms", "longest ms",
                   "waited for a processor, ms a second"], rows))
