"""Clusters of real processes: on loopback, or each node in a namespace of its own (netns.Net).

    with Cluster(3) as cluster:          # founds one of three
        cluster.conn(0).must("SET", "k", "v")
        cluster.kill(1)                  # SIGKILL
        cluster.start(1)                 # and back, with its data
        i = cluster.add()                # one more, which joins
        cluster.wait_formed()

A cluster has a long election timeout, so that a stall of the machine causes no election and no error at a client. A test of failover
asks for the default one: Cluster(3, failover=True).

Data directories and logs are removed at the end; when a test fails they stay, and their place is printed.
"""

import glob
import os
import random
import shutil
import signal
import sys
import threading
import time

from report import WAIT_S, Failure, Skip, check, excuse
from resp import Closed, Conn, ErrorReply
from server import Server, explain, free_port, remove_dir, temp_dir

FORM_S = WAIT_S
STEADY = ["--election-timeout", "5s"]  # flags of nodes that are to see no election but those that a test orders
STARVED = 4  # see starved()
# By default a leader is replaced when it is not heard for 0.3 s, and heartbeats are 0.05 s apart: one wait so long, and the other nodes' own
# ones, may cost a leadership, however much time the nodes have otherwise.
STRETCH_S = 0.2
LOOK_S = 0.1
HEARTBEAT_THREADS = ("torc-shard\n", "torc-peers\n")  # which make and send them; others may wait for long, at a lower priority
FEW = 32  # partitions, where their number shows nothing: each that moves or is rebuilt takes its time
SECRET = "a secret of the tests of clusters"


def fields(reply):
    """A map of RESP2, which is a flat list, as a dict."""
    return dict(zip(reply[::2], reply[1::2]))


class Node(Server):
    """One node. Its ports stay the same over restarts."""

    def __init__(self, cluster, index, **options):
        self.cluster = cluster
        self.index = index
        self.host = cluster.net.address(index) if cluster.net else "127.0.0.1"
        self.client_port = 7400 if cluster.net else None
        self.peer_port = 7401 if cluster.net else free_port()
        wrap = cluster.net.wrap(index) if cluster.net else ()
        super().__init__(redis=False, wrap=wrap, start=False, **options)

    @property
    def peer(self):
        return "%s:%d" % (self.host, self.peer_port)

    def spawn(self, port=None):
        super().spawn(port or self.client_port)
        self.client_port = self.port

    @property
    def pid(self):
        """`ip netns exec` becomes the command itself."""
        return self.process.pid

    def answers(self):
        try:
            with self.connect(timeout_s=5) as conn:
                reply = conn.call("PING")
        except (OSError, Closed):
            return False
        return not isinstance(reply, ErrorReply)

    def connect(self, **options):
        return Conn(self.port, host=self.host, **options)

    def close(self):
        self.kill()


def stolen_s():
    """For how long the host of this virtual machine has kept each processor from it."""
    with open("/proc/stat") as file:
        return [int(line.split()[8]) / os.sysconf("SC_CLK_TCK") for line in file if line.startswith("cpu")][1:]


class Waits(threading.Thread):
    """The longest that a node's heartbeats waited for a processor at a stretch, at least. The kernel counts a wait when it is over: so
    what a thread has waited more than the time since the last look is the part of one wait before that look, up to LOOK_S less than
    all of it. A processor that the host takes away stops its thread as well, and the kernel counts that as steal time instead."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.queued_s, self.stolen_s = nodes, 0.0, 0.0
        self.over = threading.Event()
        self.start()
        threading.Thread(target=self._steals, daemon=True).start()

    def _steals(self):
        """On a thread of its own: over the long time that run() may take for a look, short steals would add up."""
        stolen = stolen_s()
        while not self.over.wait(LOOK_S):
            stolen, earlier = stolen_s(), stolen
            self.stolen_s = max(self.stolen_s, *(now - then - LOOK_S for now, then in zip(stolen, earlier)))

    @property
    def longest_s(self):
        return max(self.queued_s, self.stolen_s)

    def run(self):
        last = {}  # of each thread: when it was looked at, and how long it had waited
        while not self.over.wait(LOOK_S):
            looks = {}
            for node in list(self.nodes):
                if node.process is None or node.process.returncode is not None:
                    continue
                for task in glob.glob("/proc/%d/task/*" % node.pid):
                    begin = time.monotonic()
                    try:
                        with open(task + "/comm") as name, open(task + "/schedstat") as file:
                            if name.read() not in HEARTBEAT_THREADS:
                                continue
                            waited_s = int(file.read().split()[1]) / 1e9
                    except (OSError, IndexError):
                        continue  # it has ended
                    looks[task] = begin, waited_s
                    before, had_s = last.get(task, looks[task])
                    self.queued_s = max(self.queued_s, waited_s - had_s - (time.monotonic() - before))
            last = looks


class Cluster:
    """`expect`: all found it together; else the first stands alone and the others join it. `alone`: only the first
    is started. `extra`: flags of every node; `fsync` as in Server; `program`: another build of torcd. `failover`: the election
    timeout is the default one, so that a lost leader is replaced at once, and on a busy machine any leader may be. `each`: a list
    of further flags for each node. `limit`: a container.Limit that holds every node."""

    def __init__(self, nodes=3, expect=True, alone=False, extra=(), fsync="everysec", net=None, env=None, form=True,
                 program=None, failover=False, each=None, limit=None):
        self.net = net
        self.limit = limit
        self.fsync = fsync
        self.failover = failover
        self.extra = ([] if failover else STEADY) + list(extra)
        self.env = env
        self.program = program
        self.dir = temp_dir("torc-cluster")
        self.nodes = []
        self.waits = Waits(self.nodes) if failover else None
        for i in range(nodes):
            self.make(each[i] if each else ())
        if alone:
            self.nodes[0].start()
            return
        if expect:
            for node in self.nodes:
                node.extra += ["--expect", str(nodes), "--join", ",".join(other.peer for other in self.nodes)]
        else:
            for node in self.nodes[1:]:
                node.extra += ["--join", self.nodes[0].peer]
        try:
            for node in self.nodes:
                node.spawn()
            for node in self.nodes:
                node.wait_ready()
            if form:
                self.wait_formed()
                self.watch_anew()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if isinstance(error, Exception):
            explain(error, *self.nodes)
        self.close(keep=kind not in (None, Skip))

    def close(self, keep=False):
        if self.waits:
            self.waits.over.set()
        for node in self.nodes:
            node.kill()
        if keep:
            kept = self.dir.replace("torc-cluster", "torc-failed")
            shutil.move(self.dir, kept)
            print("  data and logs are in " + kept)
        remove_dir(self.dir)

    def make(self, extra=()):
        index = len(self.nodes)
        data_dir = os.path.join(self.dir, "n%d" % (index + 1))
        os.mkdir(data_dir)
        flags = self.extra + list(extra)
        node = Node(self, index, fsync=self.fsync, data_dir=data_dir, env=self.env)
        node.program = self.program
        node.log_path = os.path.join(self.dir, "n%d.log" % (index + 1))
        flags += ["--node-id", "n%d" % (index + 1), "--peer-port", str(node.peer_port)]
        if self.net:
            flags += ["--address", node.host, "--peer-address", node.host, "--cluster-secret", SECRET,
                      "--no-protected-mode"]
        node.extra = flags
        if self.limit:
            self.limit.hold(node)
        self.nodes.append(node)
        return node

    # --- what happens to nodes; i counts from 0 ---

    def add(self, through=None, extra=(), wait=True):
        """One more node, which joins; its index. `through`: the node that it is told of."""
        known = self.nodes[through] if through is not None else next(node for node in self.nodes if node.alive())
        node = self.make(["--join", known.peer] + list(extra))
        node.spawn()
        if wait:
            node.wait_ready()
        return node.index

    def kill(self, i):
        self.nodes[i].kill()

    def stop(self, i):
        self.nodes[i].stop()

    def start(self, i, wait=True):
        self.nodes[i].spawn(self.nodes[i].client_port)
        if wait:
            self.nodes[i].wait_ready()

    def restart(self, i):
        self.stop(i)
        self.start(i)

    def wipe(self, i):
        """Its disk is lost; it is down."""
        check(not self.nodes[i].alive(), "node %d runs", i)
        shutil.rmtree(self.nodes[i].data_dir)
        os.mkdir(self.nodes[i].data_dir)

    def pause(self, i):
        """Returns when all its threads stand still: the signal takes milliseconds to reach them."""
        os.kill(self.nodes[i].pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self.nodes[i].pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self, i):
        os.kill(self.nodes[i].pid, signal.SIGCONT)

    def wait_unused(self, i):
        """No client is connected to it but who asks: those of a load balancer have moved on."""
        self.until("no client uses node %d" % i, lambda: int(self.figures(i, "clients")["connected_clients"]) == 1)

    def hurry(self):
        """Moves of partitions go as fast as they can, instead of leaving the machine to clients."""
        with self.conn(self.alive()[0]) as conn:
            conn.must("CLUSTER", "SET", "moves-per-node", "32")
            conn.must("CLUSTER", "SET", "moves", "1024")

    # --- looking ---

    def conn(self, i, **options):
        return self.nodes[i].connect(**options)

    def call(self, i, *command):
        with self.conn(i) as conn:
            return conn.must(*command)

    def replies(self, i, commands):
        """Those of a pipeline that may be sent again, once none is an error: while a partition's leader changes, some are."""
        deadline = time.monotonic() + FORM_S
        while True:
            try:
                with self.conn(i, timeout_s=60) as conn:
                    replies = conn.pipeline(commands)
            except (OSError, Closed) as error:
                replies = [ErrorReply(str(error).encode())]
            errors = [reply for reply in replies if isinstance(reply, ErrorReply)]
            if not errors:
                return replies
            check(time.monotonic() < deadline, "%d errors of node %d, at last: %s", len(errors), i, errors[0])
            time.sleep(0.05)

    def alive(self):
        return [node.index for node in self.nodes if node.alive()]

    def ports(self):
        """(host, port) of the nodes that run."""
        return [(self.nodes[i].host, self.nodes[i].port) for i in self.alive()]

    def info(self, i):
        """CLUSTER INFO."""
        show = ["SHOW"] if "--redis-mode" in self.nodes[i].extra else []
        text = self.call(i, "CLUSTER", *show, "INFO").decode()
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def status(self, i):
        """CLUSTER STATUS."""
        return fields(self.call(i, "CLUSTER", "STATUS"))

    def figures(self, i, section="cluster"):
        return self.nodes[i].figures(section)

    def until(self, what, ready, seconds=FORM_S):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            try:
                if ready():
                    return
            except (OSError, Closed, Failure, AssertionError):
                pass
            for node in self.nodes:
                if node.process is not None and node.process.poll() not in (None, 0, -signal.SIGKILL):
                    raise Failure("node %d ended with %s:\n%s" % (node.index, node.process.returncode, node.log_tail()))
            time.sleep(0.05)
        raise Failure("%s: not within %d s\n%s" % (what, seconds, self.describe()))

    def watch_anew(self):
        """Single waits of before, as while all nodes started at once, excuse nothing from now on."""
        if self.waits:
            self.waits.over.set()
            self.waits = Waits(self.nodes)

    def _starved(self):
        """How many times longer the nodes waited for a processor than they had one. On a machine that is theirs it is
        about 1. Where it is much more they miss each other's heartbeats, elect leaders, and clients are told so.
        One wait of STRETCH_S does that, too, and counts as STARVED: since watch_anew()."""
        ran, waited = (sum(times) for times in zip(*(node.times() for node in self.nodes)))
        return max(waited / max(ran, 0.001), STARVED * self.waits.longest_s / (STRETCH_S - LOOK_S))

    def check_undisturbed(self, condition, text, *args):
        """check() of what holds unless an election comes between. With `failover`, starved nodes excuse it."""
        if condition or not self.failover:
            return check(condition, text, *args)
        starved = self._starved()
        text = "%s; nodes were starved by %.1f, and waited for a processor for %.2f s at a stretch" % (
            text % args if args else text, starved, self.waits.longest_s)
        check(starved > STARVED, text)
        excuse(text)

    def check_served(self, record):
        """Clients saw no error: nothing that happened was to cost them one."""
        self.check_undisturbed(not record.refused and record.uncertain() == 0, "clients saw errors: %s; %d of %d operations are uncertain",
                               record.refused, record.uncertain(), record.answered())

    def check_no_errors(self, errors, when):
        """As check_served(), for clients that keep their errors alone."""
        self.check_undisturbed(not errors, "clients saw errors %s: %s", when, errors[:3])

    def describe(self):
        parts = []
        for node in self.nodes:
            parts.append("--- node %d%s\n%s" % (node.index, "" if node.alive() else " (down)", node.log_tail(8)))
            try:
                parts.append(str(self.info(node.index)))
            except (OSError, Closed, Failure, AssertionError) as error:
                parts.append(str(error))
        return "\n".join(parts)

    def formed(self, size=None):
        """Every node that runs says that all is well, with so many members, and none is known to move."""
        for i in self.alive():
            info = self.info(i)
            if info.get("cluster_state") != "ok" or int(info["cluster_size"]) != (size or len(self.alive())):
                return False
        return True

    def wait_formed(self, size=None, seconds=FORM_S):
        self.until("a cluster of %d" % (size or len(self.alive())), lambda: self.formed(size), seconds)
        key = b"formed-%d" % random.SystemRandom().randrange(1 << 30)
        writer, reader = self.alive()[0], self.alive()[-1]

        def passes():
            self.call(writer, "SET", key, "yes")
            return self.call(reader, "GET", key) == b"yes" and self.call(reader, "DEL", key) == 1

        self.until("a write through one and read through another", passes, seconds)
        self.wait_led(reader)
        self.until("each replica knows a leader", lambda: not any(self.seeks_leaders(i) for i in self.alive()), seconds)

    def seeks_leaders(self, i):
        """Whether node i is degraded for that. wait_led() does not show it: for a keyspace with a home, it asks only one partition."""
        return any(b"has yet to find a leader" in reason for reason in self.status(i)[b"reasons"])

    def wait_led(self, i):
        """Every partition has a leader that answers node i; one that is written first says nothing of the others."""
        self.until("a leader of every partition", lambda: self.call(i, "DBSIZE") >= 0)

    def nothing_moves(self, i):
        """No partition moves or is about to, as node i knows it."""
        moves = fields(self.call(i, "CLUSTER", "MOVES"))
        return moves[b"under_way"] == 0 and moves[b"to_come"] == 0

    def hands_over(self):
        """Whether a change of leader is under way or planned. A node that is in no cluster yet reports neither."""
        return any(int(node["groups_to_hand_over"]) + int(node["groups_leaderless"])
                   for node in map(self.figures, self.alive()) if "groups_to_hand_over" in node)

    def settled_leaders(self):
        """Waits until leader balancing has ended and all nodes name the same leaders, and returns CLUSTER SLOTS. Balancing goes on after
        a cluster has formed, and may pass through even spreads. All members must be up and have the same weight."""
        slots = []

        def settled():
            slots[:] = [self.call(i, "CLUSTER", "SLOTS") for i in self.alive()]
            leads = [fields(member)[b"leads"] for member in self.status(self.alive()[0])[b"members"]]
            return (max(leads) - min(leads) <= 1 and not self.hands_over() and all(self.nothing_moves(i) for i in self.alive()) and
                    all(view == slots[0] for view in slots + [self.call(i, "CLUSTER", "SLOTS") for i in self.alive()]))

        self.until("evenly spread leaders, the same at all nodes", settled)
        self.watch_anew()
        return slots[0]


class Shared:
    """One cluster for several tests, each of which finds it empty, with all nodes up. After a failure the next one gets a
    new one."""

    def __init__(self, *args, **options):
        self.args, self.options = args, options
        self.cluster = None

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()

    def _reset(self):
        for i in set(range(len(self.cluster.nodes))) - set(self.cluster.alive()):
            self.cluster.start(i)
        self.cluster.wait_formed()
        self.cluster.call(0, "FLUSHALL")
        self.cluster.watch_anew()

    def run(self, test):
        used = self.cluster is not None
        if not used:
            self.cluster = Cluster(*self.args, **self.options)
        try:
            if used:
                self._reset()
            test(self.cluster)
        except Skip:
            raise
        except BaseException as error:
            if isinstance(error, Exception):
                explain(error, *self.cluster.nodes)
            self.close(keep=True)
            raise

    def close(self, keep=False):
        if self.cluster is not None:
            self.cluster.close(keep=keep)
        self.cluster = None
