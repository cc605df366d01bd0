"""Nodes and directories with outdated state. Each step has servers of its own, since a node that is rolled back loses its snapshots."""

import contextlib
import os

from mistakes import checks
from mistakes.nodes import RebuildLog, leave_running
from mistakes.site import MEMBER_NAMES, MEMBERS_MIN, WAIT_S
from mistakes.step import NODE_DOWN, RIGHTLY, Step
from report import Failure, check, eventually, wait_for

ALONE, ONE_REPLICA = "from when it was alone", "from when it had the only replica"


def write(server, label):
    """Returns the acknowledged keys."""
    keys = ["spare:%s-%d" % (label, i) for i in range(100)]
    eventually(server.pipeline, [("SET", key, key) for key in keys], seconds=WAIT_S)
    return {(0, key) for key in keys}


def try_writes(server, label):
    """The keys that a server acknowledges, if any."""
    keys = ["spare:%s-%d" % (label, i) for i in range(20)]
    with contextlib.suppress(Failure):
        server.pipeline([("SET", key, key) for key in keys])
        return {(0, key) for key in keys}
    return set()


class RollBack(Step):
    """The first member of a second cluster goes back to a copy of its directory."""

    name = "start a member that was rolled back"
    mistakes = (ALONE, ONE_REPLICA, NODE_DOWN)

    def set_replicas(self, servers, count):
        self.site.must(servers[0], "KEYSPACE", "ALTER", 0, "REPLICAS", count, "TOGETHER")
        self.site.settle(servers)

    def play(self):
        site = self.site
        servers = site.plan_cluster(["spare-" + name for name in MEMBER_NAMES[:MEMBERS_MIN]])
        site.spares += servers
        first, second, third = servers
        first.flags, second.flags, third.flags = ["--expect", 1], ["--join", first.peer], ["--join", first.peer]
        early = [first] if self.mistake == ALONE else servers
        for server in early:
            server.start()
        site.settle(early)
        if self.mistake == ONE_REPLICA:
            self.set_replicas(servers, 1)
        keys = write(first, "early")
        first.stop()
        site.shell("cp -a {0} {0}.copy".format(first.folder))
        for server in servers:
            if not server.alive():
                server.start()
        site.settle(servers)
        if self.mistake == ONE_REPLICA:
            self.set_replicas(servers, MEMBERS_MIN)
        if self.mistake == NODE_DOWN:
            second.kill()
        keys |= write(first, "late")
        first.stop()
        leave_running(site)
        site.shell("rm -r {0} && mv {0}.copy {0}".format(first.folder))
        first.flags += ["--accept-moved-data", "yes"]
        if self.mistake == NODE_DOWN:
            second.spawn()
        keys |= try_writes(first.start(), "copy")
        site.settle(servers)
        for server in servers:
            checks.has_keys(server, keys, "acknowledged keys are gone after a rollback")


class ShutOutReturns(RebuildLog):
    """The lost nodes boot again after the rebuild. A new node's `join` still has their addresses."""

    name = "start a member beside nodes that were shut out"
    mistakes = (RIGHTLY,)

    def finish(self):
        super().finish()
        for server in self.lost:
            server.spawn()
        for server in self.lost:
            wait_for("%s knows that it was removed" % server.name, lambda: "removed" in self.site.torc("-p", server.port, "status").output, WAIT_S, 1)
        new = self.site.spare(name="spare-new", flags=["--join", ",".join(server.peer for server in self.lost)]).start()
        leave_running(self.site)
        checks.has_keys(self.server, try_writes(new, "new"), "keys that the new node has acknowledged are gone")
        for server in self.lost:
            check(new.name not in server.member_names(), "%s was removed, and has admitted a node", server.name)


class SwapDirectories(Step):
    """A restored snapshot takes the place of the data directory before the server is stopped."""

    name = "swap a restored directory"
    mistakes = ("while its server runs",)

    def play(self):
        site, server = self.site, self.site.spare().start()
        restored, former = server.folder + ".restored", server.folder + ".former"
        keys = write(server, "first")
        site.must(server, "save")
        (snapshot,) = os.listdir(server.folder + "/snapshots")
        site.must(server, "restore", "%s/snapshots/%s" % (server.folder, snapshot), restored)
        site.shell("mv {0} {1} && mv {2} {0}".format(server.folder, former, restored))
        later = set()
        for number in range(8):  # so that it compacts the snapshot's files
            later |= write(server, number)
            site.must(server, "save")
        leave_running(site)
        server.stop()
        checks.has_keys(server.start(), keys, "the restored keys are gone")
        checks.has_keys(site.spare(folder=former).start(), keys | later, "acknowledged keys are gone from the former directory")


STEPS = [RollBack, ShutOutReturns, SwapDirectories]
