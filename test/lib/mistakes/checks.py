"""What must hold after every step, whatever the operator did in it."""

import binascii
import itertools
import os

import crashes
from mistakes.site import COLLECTIONS, ELEMENTS, PARTITIONS, WAIT_S, describe_file, files_in
from report import Failure, check, check_equal, eventually

WRITE_S = 30  # for the elections that a stop may cause


def missing(server, keys, into=None):
    """Those of the acknowledged keys that the server lacks, or has only in part. `into` is the database that they were copied to."""
    lacking = []
    for db in sorted({db for db, _ in keys}):
        names = sorted(key for of_db, key in keys if of_db == db)
        commands = [(COLLECTIONS.get(key.partition(":")[2], "GET"), key) for key in names]
        replies = eventually(server.pipeline, commands, db if into is None else into, seconds=WAIT_S, pause_s=0.2)
        lacking += ["%s is %r" % (key, reply) for (verb, key), reply in zip(commands, replies)
                    if reply != (key.encode() if verb == "GET" else ELEMENTS)]
    return lacking


def has_keys(server, keys, what, into=None):
    lacking = missing(server, keys, into)
    check(not lacking, "%s: %s lacks %d of %d keys: %s", what, server.name, len(lacking), len(keys), ", ".join(lacking[:3]))


def keys_are_there(site, rng):
    for service in site.services():
        has_keys(rng.choice([server for server in service.servers if server.alive()]), service.keys(), "acknowledged keys are gone")


def restores(site, store, words, keys, what):
    done = site.torc("-p", site.probe.port, "backup", "restore", store.path, *words, "--replace", "--without-users")
    check(done.code == 0, "%s: %s", what, done.said)
    has_keys(site.probe, keys, what)


def backups_restore(site):
    """A backup is restored when it is new, and again whenever a file that its store had then has changed or gone."""
    for store in site.stores:
        files = {path: describe_file(path) for path in files_in(store.path)}
        for backup in store.kept:
            if backup.restored_from is None or not backup.restored_from.items() <= files.items():
                restores(site, store, backup.words, backup.keys, "a kept backup does not restore")
                backup.restored_from = files


def snapshots_are_there(site):
    for server in set(site.started):
        for snapshot in server.snapshots:
            check(snapshot.files == {path: describe_file(path) for path in files_in(snapshot.path)},
                  "a kept snapshot of %s %s: %s", server.name, "has changed" if os.path.exists(snapshot.path) else "is gone", snapshot.path)


def foreign_files_are_unchanged(site):
    for path, before in site.foreign.items():
        check_equal(describe_file(path), before, "a file that Torc did not make, %s" % path)


def are_one_cluster(servers, seconds=WRITE_S):
    """A node learns of a change a little after the command has ended."""
    def agree():
        check_equal(len({server.status()[b"cluster"] for server in servers}), 1, "clusters that nodes set up as one have formed")
        for server in servers:
            check_equal(server.member_names(), sorted(other.name for other in servers), "the members, as %s knows them" % server.name)

    eventually(agree, seconds=seconds)


def is_alone(server):
    check(not server.in_cluster(), "%s was set up as a single node, and is in a cluster now", server.name)


def key_of_partition(partition):
    return next(key for key in (b"written-%d" % i for i in itertools.count()) if binascii.crc_hqx(key, 0) % 16384 * PARTITIONS // 16384 == partition)


def takes_writes(site, why, seconds=WRITE_S):
    """Each partition of each keyspace, and the cluster log."""
    server = site.cluster.server
    site.script.append("torc -p %d ACL SETUSER auditor off  # and a SET in each partition" % server.port)
    try:
        eventually(server.call, "ACL", "SETUSER", "auditor", "off", "resetkeys", "~%d" % next(site.numbers), seconds=seconds)
        for db in site.cluster.databases:
            eventually(server.pipeline, [("SET", key_of_partition(p), 1) for p in range(PARTITIONS)], db, seconds=seconds)
    except Failure as failure:
        raise Failure("%s, but then a write fails: %s" % (why, failure)) from None


def ok_is_true(site, rng, victim=None):
    """It asks right after the step, and stops the node at the first moment at which the cluster agrees."""
    victim = victim or rng.choice(site.cluster.servers)
    site.must(rng.choice(site.cluster.servers), "cluster", "safe-to-stop", victim.name, "--watch", "--timeout", "%ds" % WAIT_S)
    victim.stop()
    takes_writes(site, "%s was safe to stop" % victim.name)
    victim.start()


def nothing_is_lost(site, rng):
    """These also hold amid a step, as after a command was killed."""
    ends = crashes.take()
    check(not ends, "\n".join(ends))
    foreign_files_are_unchanged(site)
    snapshots_are_there(site)
    keys_are_there(site, rng)
    backups_restore(site)


def all_hold(site, rng):
    are_one_cluster(site.cluster.servers)
    is_alone(site.single.server)
    ok_is_true(site, rng)
    nothing_is_lost(site, rng)
    site.settle()
