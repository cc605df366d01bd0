"""The states that the suite `states` puts a node into. Where the node can hold data, it has that of every_command.py.

To add a state, derive a class from Single or Member, and list it in ALL. enter() causes the state, and holds() must tell it from the
ordinary one.
"""

import contextlib
import glob
import os
import pathlib
import random
import subprocess
import threading

import etcd_port
import every_command
import load
import names
import pages
import recipes
from clocks import preload_library
from cluster import Cluster, fields
from disks import SmallDisk, flip_bytes
from program import clean_env
from proxy import LyingProxy
from resp import ErrorReply
from server import free_port, temp_dir

PARTITIONS = ["--partitions", "4"]
PREFIX = "app:"
NO_WAITS = ["--cluster-timeout", "200ms"]  # where no leader will come


class Nodes(Cluster):
    """Each node has all ports, and the files that CONFIG REWRITE and ACL SAVE write."""

    def make(self, extra=()):
        port, folder = free_port(), pathlib.Path(temp_dir())
        for name in "conf", "acl":
            (folder / name).touch()
        node = super().make([*PARTITIONS, *pages.FLAGS, *etcd_port.port_flags(port), "--config", str(folder / "conf"),
                             "--acl-file", str(folder / "acl"), "--enable-debug-command", "yes", "--log-segment-bytes", "16mb", *extra])
        node.etcd_port = port
        return node


class State(contextlib.ExitStack):
    """`node` is in the state once begin() has returned. `backup` is the folder of another node's backup."""

    ordinary = False  # each request must succeed
    is_down = False  # it refuses keys with an error that torc retries
    is_cluster = False
    blocks = "$^"  # a pattern of the requests that wait for release() by design
    flags = []

    def begin(self, backup):
        self.backup = backup
        self.data = every_command.Data(PREFIX)
        self.cluster = self.enter_context(self.deploy())
        self.node = self.cluster.nodes[0]
        self.fill()
        self.enter()
        self.cluster.until(self.__doc__, self.holds)

    def fill(self):
        with self.node.connect() as conn:
            every_command.create_shared(conn, self.is_cluster)
            self.data.fill(conn)
        etcd_port.init_store(self.node).expect()

    def enter(self):
        pass

    def release(self):
        pass

    def call(self, *command):
        with self.node.connect() as conn:
            return conn.call(*command)

    def says(self, text, *command):
        return text in repr(self.call(*command or ["STATUS"]))

    def write_noise(self, count):
        noise = random.Random(1)
        with self.node.connect() as conn:
            recipes.write_all(conn, (("SET", "noise%d" % n, noise.randbytes(4000)) for n in range(count)))


class Single(State):
    flags = ["--shards", "4"]

    def deploy(self, fsync="always", **options):  # etcd's port needs that
        return Nodes(1, alone=True, extra=self.flags, fsync=fsync, **options)

    def holds(self):
        return self.node.figures("cluster")["cluster_enabled"] == "0"


class OneShard(Single):
    """single, with one shard"""

    ordinary, flags = True, ["--shards", "1"]


class FourShards(Single):
    """single, with four shards"""

    ordinary = True


class NoPersistence(Single):
    """single, without persistence"""

    def deploy(self):
        return super().deploy(fsync=None)

    def fill(self):
        """Such a node has no change feed, and no store for etcd's port."""
        with self.node.connect() as conn:
            conn.must("KEYSPACE", "CREATE", every_command.SPACE)
            recipes.load_scripts(conn)
            self.data.fill_strings(conn)
            self.data.fill_collections(conn)

    def holds(self):
        return self.says("nothing is kept on disk", "BACKUP", "BEGIN")


class FlushesWait(Single):
    """single, with flushes waiting"""

    blocks = "^SAVE|BACKUP BEGIN|backup (create|mark)"
    flags = ["--shards", "1", "--table-memory", "32mb"]

    def deploy(self):
        self.flag = pathlib.Path(temp_dir(), "held")
        return super().deploy(env={"LD_PRELOAD": preload_library("held_flushes", self.flag.parent), "HELD_FLUSHES": str(self.flag)})

    def enter(self):
        self.flag.touch()
        self.cluster.call(0, "BGSAVE")
        self.write_noise(4400)  # a little more than one flush

    def holds(self):
        return super().holds() and self.call("SET", "unflushed", 1) == b"OK" and self.says("retry", "BACKUP", "BEGIN", "ONCE")

    def release(self):
        self.flag.unlink()


class FullDisk(Single):
    """single, on a full disk"""

    def deploy(self):
        self.disk = self.enter_context(SmallDisk(300, 1))
        cluster = super().deploy()
        cluster.kill(0)
        cluster.nodes[0].data_dir = temp_dir(parent=self.disk.path)
        cluster.start(0)
        return cluster

    def holds(self):
        self.disk.fill()  # also takes the space that the node has freed
        return super().holds() and self.says("DISKFULL", "SET", "more", 1)

    def release(self):
        self.disk.make_room()  # a clean stop needs some


class FullCache(Single):
    """single, with a full cache"""

    def enter(self):
        """Noise that is older than the data fills the cache. A client adds more, so keys are evicted during all requests."""
        self.cluster.call(0, "KEYSPACE", "ALTER", 0, "MAXSIZE", "1mb", "POLICY", "allkeys-lru", "FORCE")
        self.writes = self.enter_context(contextlib.ExitStack())
        self.writes.enter_context(load.Load(Noise(self.node.connect, pause_s=0.1)))

    def fill(self):
        self.write_noise(300)
        super().fill()

    def holds(self):
        if not super().holds():
            return False
        info = fields(self.call("KEYSPACE", "INFO", 0))
        return info[b"evicted_keys"] > 0 and info[b"size"] > 0.75 * info[b"maxsize"]

    def release(self):
        self.writes.close()


class Noise(load.Client):
    def step(self, conn):
        conn.call("SET", "more%d" % self.steps, bytes(1000))


class WaitsToJoin(State):
    """waiting to join"""

    is_down, flags = True, ["--shards", "2", *NO_WAITS]

    def deploy(self):
        return Nodes(1, alone=True, failover=True, extra=[*self.flags, "--join", "127.0.0.1:%d" % free_port()])

    def fill(self):
        pass

    def holds(self):
        return self.cluster.info(0)["cluster_size"] == "0" and isinstance(self.call("GET", "k"), ErrorReply)


class WaitsToBootstrap(WaitsToJoin):
    """waiting to bootstrap"""

    flags = [*WaitsToJoin.flags, "--expect", "3"]


class Member(State):
    is_cluster, size = True, 3
    flags = ["--election-timeout", "1s"]

    def deploy(self):
        return Nodes(self.size, extra=["--shards", "2", *self.flags])

    def fill(self):
        self.cluster.until("settled leaders", lambda: not self.cluster.hands_over())
        super().fill()

    def members(self):
        return {fields(member)[b"name"]: fields(member) for member in self.cluster.status(0)[b"members"]}


class Healthy(Member):
    """a healthy member"""

    ordinary, size, flags = True, 4, []

    def enter(self):
        self.cluster.call(0, "CLUSTER", "SET", "moves-per-node", 0)  # so that a change can be cancelled

    def holds(self):
        return [member[b"state"] for name, member in self.members().items() if name in (b"n1", b"n3")] == [b"active"] * 2


class FullQuota(Member):
    """a member with a full quota"""

    def enter(self):
        self.write_noise(100)
        self.cluster.call(0, "KEYSPACE", "ALTER", 0, "MAXSIZE", "300kb")

    def holds(self):
        return self.says("it is full", "SET", "more", 1)


class NoMajority(Member):
    """a member without a majority"""

    is_down = True

    def enter(self):
        self.cluster.kill(1)
        self.cluster.kill(2)
        self.cluster.call(0, "CONFIG", "SET", "cluster-timeout", NO_WAITS[1])
        self.cluster.call(0, "CONFIG", "SET", "close-stranded-clients", "no")  # each request of a pipeline must get its reply

    def holds(self):
        return [member[b"reach"] for member in self.members().values()].count(b"dead") == 2 and self.cluster.status(0)[b"health"] == b"down"


class Healing(Member):
    """a member that is healing"""

    def enter(self):
        self.write_noise(5000)  # takes minutes to copy
        self.cluster.call(0, "CLUSTER", "SET", "move-rate-bytes", "64kb")
        self.cluster.call(0, "SAVE")
        self.cluster.stop(0)
        for path in glob.glob(os.path.join(self.node.data_dir, "rocks", "*.sst")):
            if os.path.getsize(path) > 1 << 20:
                flip_bytes(path, random.Random(1), 100)
        self.cluster.start(0)
        self.node.wait_log(" http port=", 2)

    def holds(self):
        return self.says("damaged")


class Restoring(Member):
    """a member amid a restore"""

    def enter(self):
        """A proxy holds a real restore up at its first collection."""
        held, self.over = threading.Event(), threading.Event()

        def hold(words):
            if words[0].upper() in (b"RESTOREROWS", b"RESTORE"):
                held.set()
                self.over.wait()

        proxy = self.enter_context(LyingProxy(self.node.port, hold))
        self.callback(self.over.set)
        restore = self.enter_context(subprocess.Popen([names.TORC, "-p", str(proxy.port), "--timeout", "0", "backup", "restore", self.backup,
                                                       "--merge"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=clean_env()))
        self.callback(restore.kill)
        self.cluster.until("the restore writes", held.is_set)

    def holds(self):
        return self.says("a restore has begun", "BACKUP", "BEGIN", "ONCE")


class Leaving(Member):
    """a member that is leaving"""

    size = 4

    def enter(self):
        self.cluster.call(0, "CLUSTER", "SET", "moves-per-node", 0)
        self.call("LEAVE")

    def holds(self):
        return self.members()[b"n1"][b"state"] == b"leaving"


class Removed(Member):
    """a member that was removed"""

    is_down, size = True, 4

    def enter(self):
        self.cluster.hurry()
        self.call("LEAVE")

    def holds(self):
        return self.says("serves nothing")


ALL = [OneShard, FourShards, NoPersistence, FlushesWait, FullDisk, FullCache, WaitsToBootstrap, WaitsToJoin,
       Healthy, FullQuota, NoMajority, Healing, Restoring, Leaving, Removed]
