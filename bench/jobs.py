"""The measurements of job queues. The producers and workers are those of test/suites/queues, which describes their input and output."""
import contextlib
import functools
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import typing

from parts import NO_REWRITE, Figures, Load, Plan, Result, alternate, running
from servers import WAIT_S, Failed, Server, Torc, TorcCluster, ask, output, wait_until

TESTS = pathlib.Path(__file__).resolve().parent.parent / "test"
PROGRAMS = TESTS / "client" / "libraries"
AT_ONCE = 50  # the concurrency of the producer and of the worker
BACKLOG = 200  # the limit on submitted but unfinished jobs
JOB = b"%0100d\n"
HOME_DB = 1  # gets PARTITIONS 1
LISTED_JOBS = 20_000
SIMILAR_JOB = '{"class":"Newsletter","queue":"mail","user":%06d,"lang":"en","text":"' + "Our autumn offers are here. " * 14 + '"}'
READ_JOBS = "return #redis.call('LRANGE', KEYS[1], 0, -1)"

Commands = tuple[list[str], list[str]]  # of the producer and of the worker


def bullmq(folder: str) -> Commands:
    """The tests' own module installs the npm packages. It runs in a process of its own, since it imports another `report`."""
    packages = output("env", f"PYTHONPATH={TESTS / 'lib'}", sys.executable, "-B", "-P", "-c",
                      "import programs, sys; print(programs.node_directory(sys.argv[1]))", str(PROGRAMS))
    os.symlink(f"{packages.strip()}/node_modules", f"{folder}/node_modules")
    program = ["node", str(shutil.copy(PROGRAMS / "queue_bullmq.mjs", folder))]
    return program, [*program, "work"]


def sidekiq(_folder: str) -> Commands:
    return ["ruby", "queue_sidekiq.rb"], ["sidekiq", "-r", "./queue_sidekiq.rb", "-c", str(AT_ONCE)]


def celery(_folder: str) -> Commands:
    worker = f"-m celery -A queue_celery worker -c 2 --prefetch-multiplier {AT_ONCE // 2} --without-gossip --without-mingle --without-heartbeat"
    return [sys.executable, "queue_celery.py"], [sys.executable, *worker.split()]


LIBRARIES = {"BullMQ": bullmq, "Sidekiq": sidekiq, "Celery": celery}


class Application:
    """One library's producer and worker, connected to the first node of a server."""

    def __init__(self, stack: contextlib.ExitStack, library: str, server: Server, db: int) -> None:
        self.name, self.server, self.sent = f"{library} on {server.name}", server, 0
        self.folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="torc-bench-"))
        pathlib.Path(self.folder, "done").touch()
        env = {**os.environ, "QUEUE_PORT": str(server.ports[0]), "QUEUE_DB": str(db), "QUEUE_AT_ONCE": str(AT_ONCE),
               "QUEUE_REQUEUE_S": "3600", "QUEUE_SENTINELS": "", "PYTHONDONTWRITEBYTECODE": "1"}
        self.processes = []
        for command, record in zip(LIBRARIES[library](self.folder), ("enqueued", "done")):
            with open(f"{self.folder}/log", "ab") as log:
                process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0, cwd=PROGRAMS,
                                           env={**env, "QUEUE_RECORD": f"{self.folder}/{record}"}, process_group=0)
            stack.callback(end, process)
            self.processes.append(process)

    def failure(self, what: str) -> Failed:
        log = pathlib.Path(self.folder, "log").read_text(encoding="utf-8", errors="replace")
        return Failed(f"{self.name} {what}. Its output ends: {log[-1000:]}")

    def done(self) -> int:
        if any(process.poll() is not None for process in self.processes):
            raise self.failure("exited")
        return os.path.getsize(f"{self.folder}/done") // len(JOB % 0)

    def logged_bytes(self) -> int:
        """Torc truncates its log meanwhile, so its size would count too little."""
        return self.server.info("log_end_lsn" if isinstance(self.server, (Torc, TorcCluster)) else "aof_current_size")

    def work(self, seconds: float) -> Figures:
        """Keeps the backlog full for `seconds`, and then waits until it has drained."""
        first, logged, began = self.sent, self.logged_bytes(), time.monotonic()
        while True:
            more = self.done() + BACKLOG - self.sent
            typing.cast(typing.IO[bytes], self.processes[0].stdin).write(b"".join(JOB % (self.sent + n) for n in range(more)))
            self.sent += more
            time.sleep(0.005)
            if time.monotonic() > began + seconds:
                break
        while self.done() < self.sent:
            if time.monotonic() > began + seconds + WAIT_S:
                raise self.failure(f"has done only {self.done()} of {self.sent} jobs")
            time.sleep(0.005)
        jobs, took_s = self.sent - first, time.monotonic() - began
        return {"requests": jobs, "per_s": jobs / took_s, "log_bytes": (self.logged_bytes() - logged) / jobs}


def end(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.communicate()


def case(plan: Plan, library: str, places: dict[str, tuple[Server, int]], round_s: float) -> Result:
    """`places` has the server and the database of each column."""
    with contextlib.ExitStack() as stack:
        applications = {name: Application(stack, library, server, db) for name, (server, db) in places.items()}
        loads: dict[str, tuple[Server, Load]] = {}
        for name, application in applications.items():
            application.work(0)  # connects, and loads the scripts
            loads[name] = application.server, functools.partial(application.work, 0.1 if plan.quick else round_s)
        result = alternate(plan, library, "", loads, plan.rounds())
    return result


def compare(plan: Plan, places: dict[str, tuple[Server, int]]) -> Result:
    return {"at_once": AT_ONCE, "cases": [case(plan, library, places, plan.round_s()) for library in LIBRARIES]}


def standalone(plan: Plan) -> Result:
    with running(Torc(plan.programs), plan.others(*NO_REWRITE)) as servers:
        return compare(plan, {server.name: (server, 0) for server in servers})


def three_nodes(plan: Plan) -> Result:
    always = plan.others(*NO_REWRITE, "--appendfsync", "always")
    with running(TorcCluster(plan.programs, "--fsync", "always"), always) as (torc, *others):
        wait_until("a database of one partition", lambda: ask(torc.ports[0], f"KEYSPACE ALTER {HOME_DB} PARTITIONS 1 FLUSH"))
        return compare(plan, {"Torc, `PARTITIONS 1`": (torc, HOME_DB), "Torc, spread keys": (torc, 0),
                              **{other.name: (other, 0) for other in others}})


def read_jobs(plan: Plan, server: Server, key: str) -> Figures:
    count, began = 0, time.monotonic()
    while count == 0 or time.monotonic() < began + min(1, plan.round_s()):
        count += int(ask(server.ports[0], f'EVAL "{READ_JOBS}" 1 {key}')[0])
    return {"requests": count, "per_s": count / (time.monotonic() - began)}


def in_scripts(plan: Plan) -> Result:
    similar = [SIMILAR_JOB % n for n in range(plan.size(LISTED_JOBS))]
    lists = {"similar": similar, "random": [random.randbytes(len(job)).hex()[:len(job)] for job in similar]}
    cases = []
    with running(Torc(plan.programs), plan.others(*NO_REWRITE)) as servers:
        for key, values in lists.items():
            for server in servers:
                ask(server.ports[0], *(f"RPUSH {key} '{value}'" for value in values))
                server.settle()
            cases.append(alternate(plan, f"{key} jobs", f"1 {key}", {
                one.name: (one, functools.partial(read_jobs, plan, one, key)) for one in servers}, plan.rounds()))
    return {"common": "", "cases": cases, "jobs": len(similar), "job_bytes": len(similar[0]), "script": READ_JOBS}
