"""Starts, stops, and changes of the cluster's members."""

import os
import signal
import time

from cluster import fields
from disks import PowerDisk
from mistakes import checks
from mistakes.backups import Archive, Create
from mistakes.data import Export, take_snapshot
from mistakes.site import MEMBER_NAMES, MEMBERS_MAX, MEMBERS_MIN, QUORUM_DB, SNAPSHOTS_KEPT, WAIT_S
from mistakes.step import (ANY, BESIDE, EMPTY, KILLED, NODE_DOWN, OLDER_COPY, REPEATED, RIGHTLY, SERVER_CLOCK, SNAPSHOT, WRONG_FOLDER,
                           WRONG_NAME, WRONG_SERVER, Step, strace_at)
from report import check, eventually, wait_for

UNNOTICED_S = 6  # for so long nobody notices a server that was started by mistake
NOTICE_S = 60  # a node has so long to notice that its directory is gone
PAIRS_DB = 21


def leave_running(site, seconds=UNNOTICED_S):
    """What must not happen gets its time to happen."""
    site.script.append("sleep %g" % seconds)
    time.sleep(seconds)


def pick_member(site, rng):
    """Any but the one that the operator talks to. Names that are easily confused with another member's come first."""
    names = [server.name for server in site.cluster.servers]
    site.cluster.servers = sorted(site.cluster.servers, key=lambda server: rng.random() + 0.7 * (server.name + "0" in names))
    return site.cluster.servers[-1]


class Start(Step):
    """A server is stopped and started again. A start with a mistake may be refused. Either way the right start follows."""

    name = "start a single node"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, SERVER_CLOCK, WRONG_FOLDER, OLDER_COPY, SNAPSHOT, EMPTY)

    def choose(self):
        self.service, self.server = self.site.single, self.site.single.server

    def play(self):
        self.choose()
        how = {REPEATED: self.twice, KILLED: self.cut_short, BESIDE: self.two_at_once, SERVER_CLOCK: self.wrong_clock, NODE_DOWN: self.other_down,
               WRONG_FOLDER: self.wrong_folder, WRONG_NAME: self.wrong_name, EMPTY: self.empty, OLDER_COPY: self.older_copy, SNAPSHOT: self.snapshot}
        how.get(self.mistake, self.shut_down)()
        if not self.server.alive():
            self.server.start()

    def shut_down(self):
        self.rng.choice((self.server.stop, self.server.kill))()

    def mistaken(self, server, clients=True):
        """Runs a server that was started with a mistake, if it starts. Clients reach it at the usual address."""
        if server.try_start():
            self.service.servers += [server] * clients
            leave_running(self.site)
            with self.service.writing:
                self.service.servers = [other for other in self.service.servers if other is not server]
        return server.alive()

    def twice(self):
        for second in self.server.variant(), self.server.variant(port=next(self.site.ports)):
            check(not second.try_start(), "two servers run in %s", self.server.folder)

    def cut_short(self):
        self.shut_down()
        cut = self.server.variant()
        cut.spawn(strace_at(self.rng, (("openat", 40), ("mmap", 60), ("clone3", 4), ("fsync", 1)), "KILL"))
        cut.process.wait(WAIT_S)
        self.site.script.append("wait $" + cut.variable)

    def two_at_once(self):
        self.shut_down()
        both = self.server, self.server.variant()
        for server in both:
            server.spawn()
        check([server.wait_started() for server in both].count(True) == 1, "not exactly one of two servers runs in %s", self.server.folder)
        both[1].stop()

    def wrong_clock(self):
        self.shut_down()
        self.server.start(self.site.wrong_clocks(self.rng)[0])
        leave_running(self.site)
        self.shut_down()

    def other_down(self):
        other = self.rng.choice(self.bystanders())
        other.kill()
        self.shut_down()
        self.server.start()
        leave_running(self.site, 2)
        other.start()

    def wrong_name(self):
        self.shut_down()
        wrong = self.server.variant(name=self.rng.choice(self.bystanders()).name)
        self.mistaken(wrong)
        wrong.stop()

    def wrong_folder(self):
        """That of a server of the other service, which is stopped. Clients stay away: they would write to the wrong service."""
        other = self.site.other_than(self.service)
        owner = other.servers[-1]
        owner.stop()
        with self.service.writing:
            self.shut_down()
        wrong = self.server.variant(folder=owner.folder)
        self.mistaken(wrong, clients=False)
        wrong.stop()
        owner.start()

    def empty(self):
        """Empty of Torc's files: Redis ran there before."""
        folder = self.site.path("data/redis-%d")
        for name in "log/redis.log", "snapshots/20200101T030000Z.rdb", "nodes.conf":
            self.site.add_foreign("%s/%s" % (folder, name))
        server = self.site.spare(folder=folder).start()
        self.site.must(server, "SET", "first", 1)
        server.stop()
        check(server.start().call("GET", "first") == b"1", "an acknowledged key is gone after a restart in %s", folder)

    def copy(self):
        """An older copy of the server's directory, with the keys that it has. The server is stopped afterwards."""
        folder = self.site.path("data/copy-%d")
        with self.service.writing:
            self.server.stop()
            keys = self.service.keys()
        self.site.shell("cp -a %s %s" % (self.server.folder, folder))
        self.server.start()
        self.site.settle()
        checks.takes_writes(self.site, "the health was ok")
        leave_running(self.site, 2)
        self.server.stop()
        return folder, keys

    def go_back(self, folder, keys):
        """The operator has chosen an older state, and stays with it: newer keys are gone, as backups.md says. The nightly snapshots go on."""
        with self.service.writing:
            former, self.server.folder = self.server.folder, folder
            if not self.server.try_start():
                self.server.folder = former
                return
            self.service.acknowledged = set(keys)
        self.server.snapshots = [snapshot for snapshot in self.server.snapshots if snapshot.path != folder]
        for _ in range(SNAPSHOTS_KEPT + 1):
            take_snapshot(self.site, self.rng, self.service)
        self.shut_down()

    def older_copy(self):
        self.go_back(*self.copy())

    def snapshot(self):
        snapshot = take_snapshot(self.site, self.rng, self.service)
        self.shut_down()
        self.go_back(snapshot.path, snapshot.keys)


class StartMember(Start):
    name = "start a member"
    mistakes = (*Start.mistakes, NODE_DOWN, WRONG_NAME)

    def choose(self):
        self.service, self.server = self.site.cluster, pick_member(self.site, self.rng)

    def start_in(self, folder):
        wrong = self.server.variant(folder=folder)
        self.mistaken(wrong)
        wrong.stop()

    def empty(self):
        """Its volume is not mounted."""
        self.shut_down()
        self.start_in(self.site.path("data/unmounted-%d"))

    def older_copy(self):
        self.start_in(self.copy()[0])

    def snapshot(self):
        self.service.servers.reverse()
        snapshot = take_snapshot(self.site, self.rng, self.service)
        self.service.servers.reverse()
        self.server.snapshots.remove(snapshot)
        self.shut_down()
        self.start_in(snapshot.path)


class AcceptMovedData(StartMember):
    """The machine was rolled back. failures.md advises an empty directory instead, but the other nodes have all that the copy lacks."""

    name = "start a member with accept-moved-data"
    mistakes = (RIGHTLY, OLDER_COPY)

    def play(self):
        self.choose()
        if self.mistake == OLDER_COPY:
            folder = self.copy()[0]
        else:
            self.server.stop()
            folder = self.site.path("data/copy-%d")
            self.site.shell("cp -a %s %s" % (self.server.folder, folder))
        self.server.folder, self.server.snapshots = folder, []
        self.server.flags += ["--accept-moved-data", "yes"]
        self.server.start()
        del self.server.flags[-2:]
        for other in self.bystanders():
            checks.ok_is_true(self.site, self.rng, other)


class StartScratch(StartMember):
    """An empty server without `join`, for an experiment. The wrong server is the machine of a member that is down."""

    name = "start a scratch server"
    mistakes = (RIGHTLY, WRONG_SERVER)

    def play(self):
        self.choose()
        with self.service.writing:
            self.server.kill()
        wait_dead(self.site, self.server)
        scratch = self.site.spare(**{"port": self.server.port} if self.mistake == WRONG_SERVER else {}).start()
        leave_running(self.site, 3 * UNNOTICED_S if self.mistake == WRONG_SERVER else 1)
        checks.is_alone(scratch)
        self.site.must(scratch, "FLUSHALL")
        scratch.stop()
        self.server.start()


class Bootstrap(Step):
    """A second cluster of five, whose nodes start in any order. With a node down, one of those with `expect` starts late."""

    name = "bootstrap"
    mistakes = (NODE_DOWN,)

    def play(self):
        servers = self.site.plan_cluster(["spare-" + name for name in MEMBER_NAMES[:MEMBERS_MAX]])
        self.site.spares += servers
        late = self.rng.choice(servers[:MEMBERS_MIN])
        for server in self.rng.sample(servers, len(servers)):
            if server is not late:
                server.spawn()
        leave_running(self.site)
        for server in servers:
            check(server is late or b"cluster_current_epoch:0\r" in server.call("CLUSTER", "INFO"), "%s is in a cluster before the three with `expect` have met", server.name)
        late.start()
        self.site.settle(servers)
        checks.are_one_cluster(servers)


class EmptyDirectory(Step):
    """A directory is emptied for reuse. The wrong folder is that of a server that runs: its keys are gone, and it must not say `ok`."""

    name = "empty a directory"
    mistakes = (WRONG_FOLDER,)

    def play(self):
        server = self.site.spare().start()
        self.site.shell("rm -rf " + server.folder)
        wait_for("a server without its directory stops saying ok", lambda: self.site.torc("-p", server.port, "status").code != 0, NOTICE_S, 2)


class PowerCut(Step):
    """A single node and a whole cluster, with a strong and a quorum keyspace, lose power right after their last replies."""

    name = "start after a power cut"
    mistakes = (RIGHTLY, REPEATED)

    def play(self):
        site = self.site
        members = site.plan_cluster(["spare-" + name for name in MEMBER_NAMES[:MEMBERS_MIN]])
        site.spares += members
        single = site.spare()
        with PowerDisk() as disk:
            site.script.append("# %s is an ext4 on a loop device" % disk.path)
            for server in single, *members:
                server.folder = "%s/%s" % (disk.path, server.name)
                server.start()
            site.settle(members)
            site.must(members[0], "KEYSPACE", "CREATE", "flags", "MODE", "quorum", "DB", QUORUM_DB)
            written = {single: set(), members[0]: set()}
            for cut in range(2 if self.mistake == REPEATED else 1):
                for server, db in self.rng.sample([(single, 0), (members[0], 0), (members[0], QUORUM_DB)], 3):
                    keys = ["spare:%d-%d" % (cut, i) for i in range(100)]
                    eventually(server.pipeline, [("SET", key, key) for key in keys], db, seconds=WAIT_S)
                    written[server].update((db, key) for key in keys)
                self.cut(disk, [single, *members])
                site.settle(members)
                for server, keys in written.items():
                    checks.has_keys(server, keys, "acknowledged keys are gone after a power cut")
            site.end_spares()

    def cut(self, disk, servers):
        """A paused server can't notice that its disk is gone."""
        for server in servers:
            server.send(signal.SIGSTOP)
        for server in servers:  # the signal takes milliseconds to reach all threads
            os.waitid(os.P_PID, server.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.site.script.append("xfs_io -x -c shutdown %s  # and mount it again" % disk.path)
        disk.cut()
        for server in servers:
            server.kill()
        disk.umount()
        disk.mount()
        for server in servers:
            server.start()


class Stop(Step):
    """If the command agrees, the node that the operator means is stopped."""

    name = "cluster safe-to-stop"
    mistakes = (RIGHTLY, REPEATED, KILLED, NODE_DOWN, SERVER_CLOCK, WRONG_SERVER, WRONG_NAME)

    def play(self):
        site, victim = self.site, pick_member(self.site, self.rng)
        asked, other = site.cluster.servers[:2]
        if self.mistake in (NODE_DOWN, SERVER_CLOCK):
            other.stop()
        if self.mistake == SERVER_CLOCK:
            other.start(site.wrong_clocks(self.rng)[0])
        asked = site.single.server if self.mistake == WRONG_SERVER else asked
        done = site.torc("-p", asked.port, "cluster", "safe-to-stop", victim.name + "x" * (self.mistake == WRONG_NAME))
        check(done.code != 0 or self.mistake not in (WRONG_SERVER, WRONG_NAME), "it agrees for a node that it does not know: %s", done.said)
        if done.code == 0:
            if self.mistake in (REPEATED, KILLED):
                victim.send(signal.SIGTERM)
            victim.kill() if self.mistake == KILLED else victim.end(signal.SIGTERM)
            checks.takes_writes(site, "%s was safe to stop" % victim.name)
            victim.start()
        if self.mistake in (NODE_DOWN, SERVER_CLOCK):
            other.stop()
            other.start()


def wait_dead(site, server, asked=None):
    def noticed():
        reach = {member[b"name"].decode(): member[b"reach"] for member in map(fields, (asked or site.cluster.server).status()[b"members"])}
        check(reach[server.name] in (b"dead", b"left"), "%s is still %s", server.name, reach[server.name])

    site.script.append("sleep 10  # until %s is dead" % server.name)
    eventually(noticed, seconds=WAIT_S)


def resize(site, rng, least, most):
    while len(site.cluster.servers) < least:
        Join(site, rng, RIGHTLY).play()
    while len(site.cluster.servers) > most:
        Leave(site, rng, RIGHTLY).play()
    site.settle()


class Change(Step):
    """A change of the members, which ends when its moves have."""

    needs_cluster = True
    cuts = (("recvfrom", 4), ("sendto", 4))
    finishes_when_repeated = False  # the cluster may have finished it meanwhile, and then knows no such node

    def companions(self):
        return [None, Export, Create, Archive]

    def ended(self, command):
        self.said = command.said

    def listed(self):
        return eventually(self.server.member_names, seconds=WAIT_S)

    def check_midway(self, command):
        """With two nodes down, some keys are not served."""

    def recover(self):
        pass


class Join(Change):
    """The wrong server is the single node, which has keys. The wrong name is an address at which nothing listens."""

    name = "cluster join"
    mistakes = (*ANY, WRONG_SERVER, WRONG_NAME)
    left_in_outage = None

    def prepare(self):
        resize(self.site, self.rng, MEMBERS_MIN, MEMBERS_MAX - 1)
        self.server, self.new = self.service.server, self.site.new_member(joins=False)
        if self.mistake == WRONG_SERVER:
            self.new = self.site.single.server
        elif self.mistake != WRONG_NAME:
            self.new.start()
        self.words = ["-p", self.server.port, "cluster", "join", self.new.peer, "--watch"]

    def moves_left(self):
        moves = fields(self.server.ask("CLUSTER", "MOVES"))
        return moves[b"to_come"] + moves[b"under_way"]

    def ended_in_outage(self):
        """--watch does not wait for the moves from a dead node. They begin when it returns, so count before that."""
        self.left_in_outage = self.moves_left()

    def done(self, command):
        left = self.moves_left() if self.left_in_outage is None else self.left_in_outage
        self.left_in_outage = None
        check(self.new.name in self.listed(), "it has not joined: %s", command.said)
        check(left == 0, "%d moves are left: %s", left, command.said)

    def finish(self):
        if self.mistake not in (WRONG_SERVER, WRONG_NAME):
            check(self.new.name in self.listed(), "%s is no member, although the command was repeated", self.new.name)
            self.new.flags = self.site.new_member().flags
            self.service.servers.append(self.new)


class Leave(Change):
    """The wrong name lacks its last character."""

    name = "cluster leave"
    mistakes = (*ANY, WRONG_SERVER, WRONG_NAME)
    sizes = MEMBERS_MIN + 1, MEMBERS_MAX

    def prepare(self):
        resize(self.site, self.rng, *self.sizes)
        self.victim, self.server = pick_member(self.site, self.rng), self.service.server
        self.before = self.listed()
        self.called = self.victim.name
        if self.mistake == WRONG_NAME:
            self.called = max((name[:-1] for name in self.before if name[:-1] not in self.before), key=len)
        self.words = ["-p", (self.site.single.server if self.mistake == WRONG_SERVER else self.server).port, *self.change(), "--watch"]

    def change(self):
        return ["cluster", "leave", self.called]

    def bystanders(self):
        return [server for server in super().bystanders() if server is not self.victim]

    def done(self, command):
        check(self.called in self.before, "it accepts a name that no member has: %s", command.said)
        check(self.called not in self.listed(), "%s is still a member: %s", self.called, command.said)

    def finish(self):
        if self.mistake in (WRONG_SERVER, WRONG_NAME):
            return self.undo()
        wait_for("%s is no member any more, after %s" % (self.victim.name, self.said), lambda: self.victim.name not in self.listed(), WAIT_S, 0.1)
        self.service.servers.remove(self.victim)
        self.victim.stop()
        self.victim.snapshots = []

    def undo(self):
        if not self.victim.alive():
            self.victim.start()


class Remove(Leave):
    """The node is dead. The operator either waits until the cluster has noticed, or adds `force`."""

    name = "cluster remove"

    def lose_victim(self):
        self.victim.kill()
        if self.mistake in (REPEATED, WRONG_NAME) or self.rng.random() < 0.5:
            return ["force"]
        wait_dead(self.site, self.victim)
        return []

    def change(self):
        return ["cluster", "remove", self.called, *self.lose_victim()]

    def recover(self):
        """The node that was down is back when all its partitions are served."""
        self.server.ask("DBSIZE")
        checks.takes_writes(self.site, "only one node is down")


class Replace(Remove):
    name = "cluster replace"
    sizes = MEMBERS_MIN, MEMBERS_MAX - 1

    def change(self):
        force = self.lose_victim()
        new = self.site.new_member().start()
        self.site.script.append("until torc -p %d status | grep -qw %s; do sleep 1; done" % (self.server.port, new.name))
        wait_for("%s joins" % new.name, lambda: new.name in self.listed(), WAIT_S, 0.1)
        self.service.servers.append(new)
        if self.called == new.name:  # the cut name is now that of the new member
            self.called = self.called[:-1]
        return ["cluster", "replace", self.called, new.name, *force]


class Rebuild(Remove):
    """A keyspace with two replicas loses one. failures.md, "What a rebuild may lose": that loses nothing."""

    name = "cluster rebuild"

    def create_pairs(self):
        self.site.must(self.server, "KEYSPACE", "CREATE", "pairs", "REPLICAS", 2, "DB", PAIRS_DB)
        self.pairs = {(PAIRS_DB, "pair:%d" % i) for i in range(100)}
        eventually(self.server.pipeline, [("SET", key, key) for _, key in self.pairs], PAIRS_DB, seconds=WAIT_S)
        self.site.settle()

    def change(self):
        self.create_pairs()
        self.victim.stop()
        wait_dead(self.site, self.victim)
        return ["cluster", "rebuild", self.called, "force"]

    def recover(self):
        checks.takes_writes(self.site, "only one node is down")

    def finish(self):
        super().finish()
        checks.has_keys(self.server, self.pairs, "acknowledged keys are gone")
        self.site.must(self.server, "KEYSPACE", "DROP", "pairs")


class Drain(Step):
    """A node gets weight 0, and frees all its partitions. Then they return to it. With a mistake, that overlaps the moves or the freeing."""

    name = "cluster weight"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, NODE_DOWN)
    needs_cluster = True

    def play(self):
        site = self.site
        resize(site, self.rng, MEMBERS_MIN + 1, MEMBERS_MAX)
        victim, self.server = pick_member(site, self.rng), self.service.server
        for _ in range(3 if self.mistake == REPEATED else 1):
            site.must(self.server, "cluster", "weight", victim.name, 0)
            if self.mistake == BESIDE:
                Create(site, self.rng, RIGHTLY, self.service).play()
            if self.mistake != RIGHTLY:
                leave_running(site, round(self.rng.uniform(0, 5), 1))
            if self.mistake in (KILLED, NODE_DOWN):
                down = victim if self.mistake == KILLED else site.cluster.servers[1]
                down.kill()
                down.start()
            if self.mistake != REPEATED:
                site.settle()
                wait_for("%s counts no keys any more" % victim.name, lambda: b"db0:" not in victim.ask("INFO", "keyspace"), WAIT_S, 0.2)
            site.must(self.server, "cluster", "weight", victim.name, 100)
        site.settle()


class RemoveBesideDead(Remove):
    """Two nodes of a zone with three are dead, and are removed one after the other."""

    name = "cluster remove in a zone with two dead nodes"
    mistakes = (RIGHTLY, REPEATED, KILLED)
    sizes = MEMBERS_MAX, MEMBERS_MAX
    zones, voters = "abccc", 3

    def assign_zones(self):
        """The largest zone comes first, so that no vote moves away and back. The cluster log survives the zone once its votes have moved."""
        for server, zone in reversed(list(zip(self.service.servers, self.zones))):
            self.site.must(self.server, "cluster", "zone", server.name, zone)
        wait_for("%d voters" % self.voters, lambda: sum(fields(member)[b"votes"] for member in self.server.status()[b"members"]) == self.voters, WAIT_S, 0.1)
        self.site.settle()

    def lose_two(self):
        self.second = self.service.servers[-2]
        for server in self.second, self.victim:
            server.kill()
        for server in self.second, self.victim:
            wait_dead(self.site, server)

    def change(self):
        self.assign_zones()
        self.lose_two()
        return ["cluster", "remove", self.called]

    def finish(self):
        super().finish()
        if self.second.name in self.listed():
            self.site.must(self.server, "cluster", "remove", self.second.name, "--watch")
        self.service.servers.remove(self.second)
        self.second.snapshots = []
        for server in self.service.servers:
            self.site.must(self.server, "cluster", "zone", server.name, "")


class RebuildZone(RemoveBesideDead, Rebuild):
    """The keyspace with two replicas loses a whole zone."""

    name = "cluster rebuild zone"
    zones, voters = "abbcc", 5

    def change(self):
        self.assign_zones()
        self.create_pairs()
        self.lose_two()
        return ["cluster", "rebuild", "zone", "c", "force"]

    def done(self, command):
        check(not {self.victim.name, self.second.name} & set(self.listed()), "the zone still has members: %s", command.said)


class RebuildLog(Step):
    """A second cluster loses three of its five nodes, so the site's own keeps all its keys. The wrong name is a survivor's."""

    name = "cluster rebuild-log"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, WRONG_NAME)
    cuts = (("recvfrom", 1), ("sendto", 1))
    needs_cluster = True

    def prepare(self):
        site, keys = self.site, ["spare:%d" % i for i in range(100)]
        servers = site.plan_cluster(["spare-" + name for name in MEMBER_NAMES[:MEMBERS_MAX]])
        site.spares += servers
        for count in MEMBERS_MIN, MEMBERS_MAX:
            for server in servers[:count]:
                if not server.alive():
                    server.spawn()
            site.settle(servers[:count])
        self.rng.shuffle(servers)
        self.server = servers[0]
        wait_for("five voters", lambda: all(fields(member)[b"votes"] for member in self.server.status()[b"members"]), WAIT_S, 0.1)
        eventually(self.server.pipeline, [("SET", key, key) for key in keys], seconds=WAIT_S)
        owners = {key: [fields(r)[b"node"].decode() for r in fields(self.server.ask("EXPLAIN", key))[b"replicas"]] for key in keys}
        keys_of = {server.name: [key for key in keys if server.name in owners[key]] for server in servers}
        # Two survivors with the same partitions are a majority of each, and `cluster rebuild` would refuse to run.
        second = next(server for server in servers if keys_of[server.name] != keys_of[self.server.name])
        self.survivors, self.lost = [self.server, second], [server for server in servers[1:] if server is not second]
        self.kept = set()
        for server in self.survivors:
            owned = keys_of[server.name]
            wait_for("%s has its keys" % server.name, lambda: all(server.pipeline([("AT", "LOCAL", "GET", key) for key in owned])), WAIT_S, 0.1)
            self.kept |= {(0, key) for key in owned}
        for server in self.lost:
            server.kill()
        for asked in self.survivors:
            for server in self.lost:
                wait_dead(site, server, asked)
        self.names = [server.name for server in self.lost]
        named = [self.survivors[1].name, *self.names[1:]] if self.mistake == WRONG_NAME else self.names
        self.words = ["-p", self.server.port, "cluster", "rebuild-log", *named, "force"]

    def launch(self, before=()):
        """Each run goes to the other survivor."""
        self.words[1] = self.survivors[self.words[1] == self.server.port].port
        return super().launch(before)

    def done(self, command):
        check(self.mistake != WRONG_NAME, "it gives up a node that runs: %s", command.said)
        self.site.must(self.server, "cluster", "set", "moves-per-node", 16)

    def finish(self):
        if self.mistake == WRONG_NAME:
            self.site.must(self.server, "cluster", "rebuild-log", *self.names, "force")
        self.site.torc("-p", self.server.port, "cluster", "acceptloss", "all", "force")
        self.site.must(self.server, "cluster", "rebuild", *self.names, "force", "--watch")
        self.site.settle(self.survivors)
        checks.are_one_cluster(self.survivors)
        checks.has_keys(self.server, self.kept, "keys that a survivor had are gone")


STEPS = [Start, StartMember, AcceptMovedData, StartScratch, Bootstrap, EmptyDirectory, PowerCut, Stop, Join, Leave, Remove, Replace, Rebuild, Drain,
         RemoveBesideDead, RebuildZone, RebuildLog]
