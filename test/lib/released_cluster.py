"""The stored directories of a release's archive (test/data/released), for tests that start its nodes one by one."""

import os
import subprocess

import names
from cluster import fields
from report import WAIT_S, wait_for
from resp import ErrorReply
from server import Server, explain, free_port, temp_dir

ARCHIVES = os.path.join(names.ROOT, "test", "data", "released")


def unpacked(name):
    directory = temp_dir("torc-released")
    subprocess.run(["tar", "-xJf", os.path.join(ARCHIVES, name + ".tar.xz"), "-C", directory], check=True)
    return directory


def identity_version(directory):
    with open(os.path.join(directory, "torc.identity")) as file:
        return int(file.readline().split()[1])


class ReleasedCluster(list):
    """The three members of an archive's cluster, none of them started. They find one another at new ports."""

    def __init__(self, name, extra=()):
        directory, ports = unpacked(name), [free_port() for _ in range(3)]
        self.join = ["--join", ",".join("127.0.0.1:%d" % port for port in ports)]
        flags = [*names.SMALL_STORE, *self.join, "--accept-moved-data", "yes", *extra]
        super().__init__(Server(data_dir=os.path.join(directory, "c%d" % (i + 1)), extra=flags + ["--peer-port", str(port)], start=False)
                         for i, port in enumerate(ports))

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if isinstance(error, Exception):
            explain(error, *self)
        for node in self:
            node.close()

    def start(self, *indexes, program=None):
        for i in indexes:
            self[i].program = program
            self[i].start()

    def call(self, i, *command):
        with self[i].connect(timeout_s=2 * WAIT_S) as conn:
            return conn.call(*command)

    def status(self, i):
        reply = self.call(i, "CLUSTER", "STATUS")
        return {} if isinstance(reply, ErrorReply) else fields(reply)

    def features(self, i):
        return set(self.status(i).get(b"features", ()))

    @staticmethod
    def until(what, ready):
        wait_for(what, ready)

    def wait_served(self, i):
        self.until("a leader of every partition", lambda: not isinstance(self.call(i, "DBSIZE"), ErrorReply))
