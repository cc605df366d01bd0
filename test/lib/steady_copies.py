"""Copies of a single node, made while its clients (steady_load.py) write: backups, marks, an archive's points, snapshots and exports.

Each way of copying returns a function that loads its copy into a new server, and starts that. Copy.check() then compares the server with
the clients' accounts."""

import collections
import datetime
import glob
import itertools
import os
import time

import archives
import moments
from program import Client, torc
from report import check, wait_for
from server import Server, remove_dir, temp_dir
from steady_cluster import LOOK_S
from steady_load import Keyspace, Rows, Worker, check_moment


class Copy(collections.namedtuple("Copy", "way load begin end")):
    """It was made between `begin` and `end`, which are time.monotonic() values."""

    def check(self, clients):
        with Server(start=False) as server:
            self.load(server)
            if self.way != "export":
                return check_moment(clients, server, self.begin, self.end)
            # An export reads each key at another moment, so money and jobs that move between keys need not add up.
            for client in clients:
                if isinstance(client, (Rows, Worker)):
                    with Keyspace([server], client.keyspace.name).connect() as conn:
                        client.check_between(client.read(conn)[0], self.begin, self.end)


class Copier:
    """Its archive runs during the `with` block, and shares a store with the backups and marks. Different ways may run at the same time."""

    WAYS = ("backup", "mark", "point", "snapshot", "export")

    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster.nodes[0]
        self.folder = temp_dir("torc-copies")
        self.store = os.path.join(self.folder, "store")
        self.numbers = itertools.count()
        self.archive = archives.Archive(self.node, self.store)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        with self.archive:
            if kind is None:
                self.archive.end()
        for folder in self.folder, *self._snapshots():
            remove_dir(folder)

    def make(self, way):
        begin = time.monotonic()
        return Copy(way, getattr(self, way)(), begin, time.monotonic())

    def _restore(self, *words):
        return lambda server: moments.restore(server.start(), self.store, *words)

    def _snapshots(self):
        return set(glob.glob(os.path.join(self.node.data_dir, "snapshots", "*")))

    def backup(self):
        return self._restore(moments.create(self.cluster, self.store, 0)["name"])

    def mark(self):
        name = "mark%d" % next(self.numbers)
        Client(self.node)("backup", "mark", self.store, name).expect(err="")
        return self._restore("--at", name)

    def point(self):
        """Waits for the archive's next point."""
        def later():
            check(self.node.alive(), "the node is down")
            if self.archive.process.poll() is not None:
                check(False, "the archive has ended: %s", self.archive.process.stdout.read())
            times = (datetime.datetime.fromisoformat(name).timestamp() for name in archives.points(self.store) if name.endswith("Z"))
            return next((at for at in times if at > now), None)

        now = time.time()
        return self._restore("--at", str(round(1000 * wait_for("a point of the archive", later, self.cluster.step_s, LOOK_S))))

    def snapshot(self):
        def load(server):
            torc("restore", *made, server.data_dir).expect(err="")
            server.start()

        with self.node.connect() as conn:
            before, second = self._snapshots(), int(time.time())
            # A snapshot replaces one of the same second. The server names it by a coarse clock, which is up to a tick behind.
            wait_for("the next second", lambda: time.time() > second + 1.1)
            conn.must("BGSAVE")
            wait_for("the end of BGSAVE", lambda: b"rdb_bgsave_in_progress:0" in conn.must("INFO", "persistence"), self.cluster.step_s, LOOK_S)
        made = self._snapshots() - before
        check(len(made) == 1, "BGSAVE has made these snapshots: %s", sorted(made))
        return load

    def export(self):
        path = os.path.join(self.folder, "%d.jsonl" % next(self.numbers))
        Client(self.node)("export", path, "--all").expect(err="")
        return lambda server: Client(server.start())("import", path, "--all").expect(err="")
