"""What an operator looks after: a cluster, a single node, their snapshots and backups, and files of other programs.

The site also keeps the account that the checks need: acknowledged keys, kept backups and snapshots, and the contents of foreign files.
All paths are relative to the current directory, and the ports are fixed, so a site needs a folder and a network namespace of its own.
Whatever changes the site is added to `script` as a shell command.
"""

import contextlib
import dataclasses
import hashlib
import itertools
import json
import os
import shlex
import signal
import subprocess
import threading
import time

import clocks
import crashes
import names
from cluster import fields
from report import Failure, check, eventually, wait_for
from resp import Closed, Conn, ErrorReply

WAIT_S = 90  # ends what hangs
PARTITIONS = 8
SNAPSHOTS_KEPT = 3  # the default
QUORUM_DB = 20
MEMBERS_MIN, MEMBERS_MAX = 3, 5
# Numbered as people and StatefulSets do, so that some names begin with others.
MEMBER_NAMES = ("torc-1", "torc-10", "torc-2", "torc-20", "torc-3", "torc-30")
COLLECTIONS = {"hash": "HLEN", "set": "SCARD"}
ELEMENTS = 10000  # so many that torc moves a collection in several parts
WRITE_PAUSE_S = 0.04
YEAR_MS = 365 * 86400 * 1000


def files_in(folder):
    return sorted(os.path.join(parent, name) for parent, _, files in os.walk(folder) for name in files)


def describe_file(path):
    """What must stay the same about a file, or None if it is gone."""
    try:
        with open(path, "rb") as file:
            return hashlib.sha1(file.read()).hexdigest()[:12], oct(os.stat(path).st_mode), os.path.islink(path) and os.readlink(path)
    except OSError:
        return None


class Server:
    """One torcd, with the settings that an operator would keep for it."""

    def __init__(self, site, name, port, flags=(), folder=None):
        self.site, self.name, self.port, self.flags = site, name, port, list(flags)
        self.folder = folder or "data/%s-%d" % (name, port)
        self.peer = "127.0.0.1:%d" % (port + 1)
        self.variable = "p%d" % next(site.numbers)
        self.log_path = "logs/%s-%d.log" % (name, port)
        self.process = None
        self.snapshot_dir = None  # if it is not the default
        self.snapshots = []  # those that must be there, the oldest first

    def variant(self, **changes):
        """A start of this server with a mistake. The writer does not use it, unless a step says so."""
        other = Server(self.site, **{"name": self.name, "port": self.port, "flags": self.flags, "folder": self.folder, **changes})
        other.snapshot_dir = self.snapshot_dir
        return other

    def spawn(self, before=()):
        words = ["torcd", *self.flags, *self.site.flags, "--node-id", self.name, "--port", self.port, "--peer-port", self.port + 1,
                 "--data-dir", self.folder, *(["--snapshot-dir", self.snapshot_dir] if self.snapshot_dir else [])]
        words = [str(word) for word in (*before, *words)]
        self.site.script.append("%s >>%s 2>&1 & %s=$!" % (shlex.join(words), self.log_path, self.variable))
        self.process = crashes.Process(words, self.log_path)
        self.site.started.append(self)

    def try_start(self, before=()):
        """Whether it serves, rather than refusing to start."""
        self.spawn(before)
        return self.wait_started()

    def wait_started(self):
        def answers():
            try:
                return b"process_id:%d\r" % self.process.pid in self.call("INFO", "server") and self.call("PING") == b"PONG"
            except Failure:
                return False

        wait_for("%s starts or refuses" % self.name, lambda: not self.alive() or answers(), WAIT_S, 0.03)
        if not self.alive():
            self.process.wait()
        return self.alive()

    def start(self, before=()):
        check(self.try_start(before), "%s does not start: %s", self.name, self.log_tail())
        return self

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def send(self, number):
        self.site.script.append("kill -%s $%s" % (number.name[3:], self.variable))
        self.process.send_signal(number)

    def end(self, number):
        if not self.alive():
            return None
        self.send(number)
        self.site.script[-1] += "; wait $" + self.variable
        return self.process.wait(WAIT_S)

    def kill(self):
        self.end(signal.SIGKILL)

    def stop(self):
        status = self.end(signal.SIGTERM)
        check(not status, "%s stopped with status %s: %s", self.name, status, self.log_tail())

    def log_tail(self, lines=4):
        with open(self.log_path, errors="replace") as log:
            return "\n".join(line[:300] for line in log.read().splitlines()[-lines:])

    def pipeline(self, commands, db=0):
        """Raises Failure for any error, so that eventually() can repeat it."""
        try:
            with Conn(self.port, timeout_s=30) as conn:
                replies = conn.pipeline([("SELECT", db)] * bool(db) + list(commands))
        except (OSError, Closed) as error:
            raise Failure("%s does not answer: %r" % (self.name, error)) from None
        for reply in replies:
            check(not isinstance(reply, ErrorReply), "%s answers %s", self.name, reply)
        return replies[bool(db):]

    def call(self, *command, db=0):
        return self.pipeline([command], db)[0]

    def ask(self, *command, db=0):
        """For a command that may be repeated while leaders change."""
        return eventually(lambda: self.call(*command, db=db), seconds=WAIT_S)

    def status(self):
        return fields(self.call("CLUSTER", "STATUS"))

    def member_names(self):
        return sorted(fields(member)[b"name"].decode() for member in self.status()[b"members"])

    def in_cluster(self):
        return b"cluster_enabled:1" in self.call("CLUSTER", "INFO")


@dataclasses.dataclass
class Backup:
    """A backup, or a point in time that builds on the backup `name`. `keys` were acknowledged before it began."""

    name: str
    keys: frozenset
    at: str = None
    restored_from: dict = None  # the store's files when it last restored

    @property
    def words(self):
        return ["--at", self.at] if self.at else [self.name]


class Store:
    def __init__(self, site, owner):
        self.site, self.path = site, "backups/%s-%d" % (owner, next(site.numbers))
        self.kept = []  # in the order in which they were made
        self.seen = set()
        self.held = set()  # backups whose restore got SIGKILL
        self.pruned = False  # by the present step
        site.stores.append(self)

    def listed(self):
        done = subprocess.run(["torc", "--json", "backup", "list", self.path], capture_output=True, text=True)
        return [row["name"] for row in map(json.loads, done.stdout.splitlines()) if "keys" in row]

    def learn(self, keys):
        """Records the backups that a command has added, whether or not it ended well."""
        added = [name for name in self.listed() if name not in self.seen]
        self.seen.update(added)
        self.kept += [Backup(name, keys) for name in added]

    def backups(self):
        return [backup for backup in self.kept if not backup.at]

    def keep_last(self, count):
        names_kept = [backup.name for backup in self.backups()[-count:]]
        self.kept = [backup for backup in self.kept if backup.name in names_kept]


class Service:
    """The cluster or the single node. A key is written once, and its value is its name. `acknowledged` has pairs of database and key."""

    def __init__(self, site, name, databases):
        self.name, self.databases = name, databases
        self.servers = []
        self.acknowledged = set()
        self.etcd_in_0 = False  # database 0 may have a store of etcd, which only a backup copies
        self.store = Store(site, name)
        self.writing = threading.RLock()  # held during each write; a step holds it to pause the writer
        self.over = threading.Event()

    @property
    def server(self):
        """The one that the operator talks to."""
        return next(server for server in self.servers if server.alive())

    def keys(self):
        return frozenset(self.acknowledged.copy())

    def fill(self):
        for db in self.databases:
            keys = ["%s:first-%d" % (self.name, i) for i in range(100)]
            eventually(self.server.pipeline, [("SET", key, key) for key in keys], db, seconds=WAIT_S)
            self.acknowledged.update((db, key) for key in keys)
        for first in range(0, ELEMENTS, 1000):
            elements = ["%032d" % i for i in range(first, first + 1000)]
            self.server.ask("HSET", self.name + ":hash", *(word for element in elements for word in (element, element)))
            self.server.ask("SADD", self.name + ":set", *elements)
        self.acknowledged.update((0, "%s:%s" % (self.name, kind)) for kind in COLLECTIONS)

    def write(self):
        """The writer's thread. Like a load balancer, it uses each server in turn."""
        for number in itertools.count():
            if self.over.wait(WRITE_PAUSE_S):
                return
            with self.writing:
                servers = [server for server in self.servers if server.alive()]
                db, key = self.databases[number // 7 % len(self.databases)], "%s:%d" % (self.name, number)
                if not servers:
                    continue
                with contextlib.suppress(OSError, Closed), Conn(servers[number % len(servers)].port, timeout_s=2) as conn:
                    if conn.call("SELECT", db) == b"OK" and conn.call("SET", key, key) == b"OK":
                        self.acknowledged.add((db, key))


class Command:
    """A run of torc in the background."""

    def __init__(self, site, words, before=()):
        self.site, self.words = site, [str(word) for word in (*before, "torc", *words)]
        self.line = len(site.script)
        site.script.append(shlex.join(self.words))
        self.variable = "p%d" % next(site.numbers)
        with open("logs/" + self.variable, "w") as log:
            self.process = subprocess.Popen(self.words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.in_background = False

    def to_background(self):
        if not self.in_background:
            self.site.script[self.line] += " & %s=$!" % self.variable
        self.in_background = True

    def send(self, number):
        """To torc, and to strace around it."""
        self.to_background()
        self.site.script.append("kill -%s -- -$%s" % (number.name[3:], self.variable))
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)

    def resume(self):
        """strace counts calls by thread, so another thread may pause the command again."""
        def go_on():
            while self.process.poll() is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(self.process.pid, signal.SIGCONT)
                time.sleep(0.1)

        self.send(signal.SIGCONT)
        threading.Thread(target=go_on, daemon=True).start()

    def ends_within(self, seconds):
        try:
            self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.to_background()
        return self.process.returncode is not None

    def wait(self):
        ended = self.ends_within(WAIT_S)
        with open("logs/" + self.variable, errors="replace") as log:
            self.output, self.code = log.read(), self.process.returncode
        if not ended:
            self.send(signal.SIGKILL)
        self.said = "`%s` exited with %s: %s" % (shlex.join(self.words), self.code, self.output.strip()[-500:])
        check(ended, "after %d s it still runs: %s", WAIT_S, self.said)
        check(not crashes.is_crash(self.code), "torc crashed: %s", self.said)
        if self.in_background:
            self.site.script.append("wait $" + self.variable)
        self.site.script[-1] += "  # exit %d" % self.code
        return self


class Site:
    def __init__(self, rng):
        self.script, self.started, self.stores, self.spares, self.foreign, self.mounts = ["set -m"], [], [], [], {}, []
        self.numbers, self.ports = itertools.count(1), itertools.count(7500, 10)
        # Nothing listens on the default port, so a command that forgets its server fails.
        # The flags only let many servers share one machine: no safety may depend on an option.
        self.flags = ["--partitions", PARTITIONS, "--shards", rng.choice((1, 1, 4)), "--maxmemory", "256mb", "--log-segment-bytes", "16mb",
                      "--election-timeout", "2s"]
        self.cluster, self.single = Service(self, "cluster", (0, QUORUM_DB)), Service(self, "single", (0,))
        self.member_names = rng.sample(MEMBER_NAMES, len(MEMBER_NAMES))
        self.probe = None  # the checks restore backups into it

    def set_up(self, rng):
        self.shell("mkdir logs data backups files snapshots")
        self.clock = clocks.clock_library(".")
        self.script.append("cc -shared -fPIC -o %s %s/test/lib/clock_ahead.c" % (self.clock, names.ROOT))
        self.cluster.servers = self.plan_cluster(self.member_names[:rng.randint(MEMBERS_MIN, MEMBERS_MAX)])
        founders = self.cluster.servers[:MEMBERS_MIN]
        for server in founders:
            server.spawn()
        self.settle(founders)  # as the manual does it; the step Bootstrap starts all at once
        for server in self.cluster.servers[MEMBERS_MIN:]:
            server.spawn()
        self.add_foreign("files/single.conf", "# edited by hand", mode=0o600)
        self.shell("ln -s files/single.conf single.conf")
        single = Server(self, "single", next(self.ports), ["--config", "single.conf"])
        single.snapshot_dir = "snapshots"
        self.single.servers = [single.start()]
        self.probe = Server(self, "probe", next(self.ports)).start()
        self.settle()
        self.must(self.cluster.server, "KEYSPACE", "CREATE", "flags", "MODE", "quorum", "DB", QUORUM_DB)
        self.must(self.cluster.server, "CLUSTER", "SET", "moves-per-node", 16)
        self.script.append("# Both get a hash and a set of %d elements, and a writer sets new keys from here on." % ELEMENTS)
        for service in self.services():
            service.fill()
            threading.Thread(target=service.write, daemon=True).start()

    def close(self):
        for service in self.services():
            service.over.set()
        for server in self.started:
            server.kill()
        for path in self.mounts:
            subprocess.run(["umount", "--lazy", path], check=True)

    def services(self):
        return self.cluster, self.single

    def other_than(self, service):
        return self.single if service is self.cluster else self.cluster

    def plan_cluster(self, member_names):
        """As the Helm chart does: all have the same `join`, and the first three have `expect`."""
        servers = [Server(self, name, next(self.ports)) for name in member_names]
        for i, server in enumerate(servers):
            server.flags = ["--join", ",".join(other.peer for other in servers), *(["--expect", MEMBERS_MIN] if i < MEMBERS_MIN else [])]
        return servers

    def new_member(self, joins=True):
        """Not yet started, and not yet in the cluster's account."""
        taken = [server.name for server in self.cluster.servers]
        flags = ["--join", ",".join(server.peer for server in self.cluster.servers)] if joins else []
        return Server(self, next(name for name in self.member_names if name not in taken), next(self.ports), flags)

    def spare(self, **options):
        """A single node for one step, not yet started."""
        self.spares.append(Server(self, **{"name": "spare", "port": next(self.ports), **options}))
        return self.spares[-1]

    def end_spares(self):
        while self.spares:
            server = self.spares.pop()
            server.kill()
            if server.folder.startswith("data/spare"):
                self.shell("rm -rf " + server.folder)

    def path(self, pattern):
        return pattern % next(self.numbers)

    def shell(self, command):
        self.script.append(command)
        subprocess.run(command, shell=True, check=True)

    def add_foreign(self, path, text="of another program", mode=0o644):
        if not os.path.lexists(path):
            self.shell("mkdir -p {0} && echo '{1}' >{2} && chmod {3:o} {2} && touch -d 2020-01-01 {2}".format(os.path.dirname(path), text, path, mode))
            self.foreign[path] = describe_file(path)

    def wrong_clocks(self, rng):
        """The words before a command whose clock is a year ahead, and those for a year behind, in any order."""
        return [["env", "LD_PRELOAD=" + self.clock, "CLOCK_AHEAD_MS=%d" % ms] for ms in rng.sample((YEAR_MS, -YEAR_MS), 2)]

    def torc(self, *words):
        return Command(self, words).wait()

    def must(self, server, *words):
        done = self.torc("-p", server.port, *words)
        check(done.code == 0, "done rightly, %s", done.said)
        return done

    def settle(self, servers=None):
        """Waits until each of them says that the health is ok, and that nothing moves."""
        servers = servers or self.cluster.servers

        def healthy():
            for server in servers:
                status = server.status()
                check(status[b"health"] == b"ok", "%s says %s: %s", server.name, status[b"health"], status[b"reasons"])
                check(len(status[b"members"]) >= len(servers), "%s knows only the members %s", server.name, server.member_names())
                moves = fields(server.call("CLUSTER", "MOVES"))
                check(moves[b"under_way"] + moves[b"to_come"] == 0, "%s still has moves: %s", server.name, moves)

        self.script.append("torc -p %d status --wait && torc -p %d cluster moves --watch" % (servers[0].port, servers[0].port))
        eventually(healthy, seconds=WAIT_S, pause_s=0.1)
