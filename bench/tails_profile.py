"""Where the processors go while tails.py measures: `perf` samples this program and all that it starts, and the samples are summed
by the thread's name and by what the server did in their second. A part of bench/run, with a run of its own, as sampling takes time
from the servers."""
import argparse
import bisect
import collections
import contextlib
import datetime
import os
import shutil
import signal
import statistics
import subprocess
import tempfile
import typing

import tails
from tails_plot import Course

SAMPLES_PER_S = 499
# By the names of threads. `torc` is the load generator, and makes the backup.
COLUMNS = {"shards": ("torc-shard",), "`torc`: the load, and a backup": ("torc",), "compactions": ("rocksdb:low",),
           "flushes, and reads for a backup or a move": ("torc-flush", "torc-read"), "snapshot": ("torc-snapshot",),
           "the log's syncs and files": ("torc-sync", "torc-keeper")}
Sample = tuple[float, str]  # when, by time.monotonic(), and of which thread


@contextlib.contextmanager
def sampled() -> typing.Iterator[list[Sample]]:
    """The list is filled, in the order of time, when the block ends."""
    if shutil.which("perf") is None:
        raise SystemExit("a profile needs perf: `tools/deps bench` installs it")
    samples: list[Sample] = []
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        data = os.path.join(folder, "perf.data")
        with subprocess.Popen(["perf", "record", "-q", "-e", "cpu-clock", "-k", "monotonic", "-F", str(SAMPLES_PER_S), "-o", data,
                               "-p", str(os.getpid())]) as perf:
            try:
                with contextlib.suppress(subprocess.TimeoutExpired):  # it attaches meanwhile
                    raise SystemExit(f"perf ended with {perf.wait(2)}: run this as root, or lower kernel.perf_event_paranoid")
                yield samples
            finally:
                perf.send_signal(signal.SIGINT)
        lines = subprocess.run(["perf", "script", "-i", data, "-F", "comm,time"], stdout=subprocess.PIPE, text=True, check=True).stdout
    samples += sorted((float(when.rstrip(":")), name.strip()) for name, when in (line.rsplit(None, 1) for line in lines.splitlines()))


def rows(course: Course, samples: list[Sample]) -> typing.Iterator[list[str]]:
    """Percent of one processor, in the mean of the seconds with each kind of work."""
    for work in course.works():
        begins = [begin for i, begin in enumerate(course.begins) if course.work(i) == work]
        counts = collections.Counter(name for begin in begins for _, name in
                                     samples[bisect.bisect(samples, (begin, "")):bisect.bisect(samples, (begin + 1, ""))])
        sums = [sum(counts[name] for name in names) for names in COLUMNS.values()] + [counts.total()]
        yield [course.title, work, str(len(begins)), *(f"{100 * count / SAMPLES_PER_S / len(begins):.0f}" for count in sums)]


def three_and_four(args: argparse.Namespace, keys: int) -> tuple[list[float], list[float]]:
    """Requests a second that the nodes answer at most in each round, before a fourth one joins and when its moves are over."""
    with contextlib.closing(tails.Three(args)) as nodes:
        three = [tails.most(nodes, keys) for _ in range(args.rounds)]
        tails.join(nodes)
        return three, [tails.most(nodes, keys) for _ in range(args.rounds)]


def spread(rates: list[float]) -> str:
    return f"{statistics.median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})"


def part(args: argparse.Namespace, say: tails.Say, table: tails.Table) -> str:
    plan = tails.plan_of(args)
    with sampled() as samples:
        courses = tails.measure(args, ["torc", "nodes"], plan, say, 0)
    found = [row for course in courses for row in rows(course, samples)]
    for row in found:
        say("  " + ", ".join(row))
    three, four = three_and_four(args, plan.keys // tails.FEWER_KEYS)
    rates = "; ".join(f"{course.title}: {course.rate:,}" for course in courses)
    return (f"### Where the processors go meanwhile\n\nMeasured on {datetime.date.today()}, one run. Requests a second: {rates}. "
            f"In another cluster, without `perf`, three nodes answer at most {spread(three)}, and four {spread(four)} when the moves "
            f"are over: medians of {args.rounds} rounds.\n\n" +
            table(["server", "meanwhile", "seconds", *COLUMNS, "all processes"], found))
