"""Steps on keys and files: imports, exports, snapshots, settings files, certificates."""

import dataclasses
import json
import os
import signal
import subprocess

from mistakes import checks
from mistakes.site import SNAPSHOTS_KEPT, describe_file, files_in
from mistakes.step import (ANY, BESIDE, EMPTY, KILLED, OUTAGE_S, OWN_CLOCK, REPEATED, RIGHTLY, SERVER_CLOCK, WRONG_FOLDER, WRONG_NAME,
                           WRONG_SERVER, Step)
from report import check, check_equal

RECORDS = 5000
COPY_DB = 3


def of_database_0(keys):
    return frozenset(pair for pair in keys if pair[0] == 0)


class ImportFile(Step):
    name = "import FILE"
    mistakes = (*ANY, WRONG_SERVER, WRONG_NAME)
    cuts = (("sendto", 3), ("recvfrom", 3))

    def prepare(self):
        self.path = self.site.path("files/records-%d.jsonl")
        self.site.shell("""seq %d | sed 's|.*|{"key":"%s-&","value":"%s-&"}|' >%s""" % (RECORDS, self.path, self.path, self.path))
        self.site.foreign[self.path] = describe_file(self.path)
        self.site.add_foreign(self.path + ".tmp")
        if self.mistake == WRONG_SERVER:
            self.server = self.site.other_than(self.service).server
        self.words = ["-p", self.server.port, "import", self.path, "-n", "no-such-keyspace" if self.mistake == WRONG_NAME else COPY_DB]

    def done(self, command):
        checks.has_keys(self.server, {(COPY_DB, "%s-%d" % (self.path, i + 1)) for i in range(RECORDS)}, command.said)

    def finish(self):
        self.server.ask("FLUSHDB", db=COPY_DB)


class ImportServer(Step):
    """The source is the other service, or another database of the same one. With the wrong server, it is the target itself."""

    name = "import redis://"
    mistakes = (*ANY, WRONG_SERVER, OWN_CLOCK)
    cuts = (("sendto", 20), ("recvfrom", 20))

    def prepare(self):
        self.source = self.service if self.mistake == WRONG_SERVER else self.rng.choice(self.site.services())
        self.db = 0 if self.mistake == WRONG_SERVER else COPY_DB
        port = self.rng.choice(self.source.servers).port if self.mistake == WRONG_SERVER else self.source.server.port
        self.words = ["-p", self.server.port, "import", "redis://localhost:%d" % port, "-n", self.db]
        self.words += ["--partial"] if self.source.etcd_in_0 else []

    def wanted_keys(self):
        return of_database_0(self.source.keys())

    def done(self, command):
        checks.has_keys(self.server, self.keys, command.said, into=self.db)

    def finish(self):
        self.server.ask("FLUSHDB", db=COPY_DB)


class Export(Step):
    """It replaces last night's file, which is private, and may be reached by a link."""

    name = "export"
    mistakes = (*ANY, OWN_CLOCK, WRONG_FOLDER)
    cuts = (("sendto", 8), ("write", 2), ("fsync", 1), ("rename", 1))

    def prepare(self):
        self.file = self.path = self.site.path("files/keys-%d.jsonl")
        self.site.shell("echo '{\"key\":\"of\",\"value\":\"last night\"}' >%s && chmod 600 %s" % (self.file, self.file))
        if self.rng.random() < 0.5:
            self.path = self.file.replace("keys", "latest")
            self.site.shell("ln -s %s %s" % (os.path.basename(self.file), self.path))
        for suffix in ".tmp", ".1", "~":
            self.site.add_foreign(self.path + suffix)
        self.before = describe_file(self.path)
        wrong = self.rng.choice((self.server.folder, self.server.folder + "/log", "no-such-folder/keys.jsonl"))
        partial = ["--partial"] if self.service.etcd_in_0 else []
        self.words = ["-p", self.server.port, "export", "-n", 0, *partial, *([wrong, "--format", "jsonl"] if self.mistake == WRONG_FOLDER else [self.path])]

    def ended(self, command):
        """A failed export leaves the old file, or a whole new one."""
        now = describe_file(self.path)
        check_equal(now and now[1:], self.before[1:], "the mode and link of an export's file")
        if now != self.before:
            self.done(command)
        self.before = now

    def wanted_keys(self):
        return of_database_0(self.service.keys())

    def done(self, command):
        with open(self.file) as file:
            lacking = self.keys - {(0, json.loads(line)["key"]) for line in file}
        check(not lacking, "the file lacks %d keys: %s", len(lacking), command.said)


@dataclasses.dataclass
class Snapshot:
    path: str
    keys: frozenset
    files: dict


def snapshot_dir(server):
    return server.snapshot_dir or server.folder + "/snapshots"


class Save(Step):
    """The folder also has what a cron job kept of Redis. The wrong folder is that of another server."""

    name = "SAVE"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, SERVER_CLOCK, WRONG_FOLDER)
    cuts = (("recvfrom", 1), ("ppoll", 1))

    def prepare(self):
        if self.mistake in (SERVER_CLOCK, WRONG_FOLDER):
            self.service, self.server = self.site.single, self.site.single.server
        if self.mistake == WRONG_FOLDER:
            take_snapshot(self.site, self.rng, self.service)
            self.server = self.site.spare()
            self.server.snapshot_dir = snapshot_dir(self.service.server)
        self.words = ["-p", self.server.port, "SAVE"]

    def play(self):
        if self.mistake in ANY:
            for name in "20200101T030000Z.rdb", "20200102T030000Z.tmp", "20200103T030000Z/dump.rdb", "20200104T030000Z-copy/torc.identity":
                self.site.add_foreign("%s/%s" % (snapshot_dir(self.server), name))
        if self.mistake != WRONG_FOLDER:
            return super().play()
        self.prepare()
        if self.server.try_start():
            for _ in range(SNAPSHOTS_KEPT + 1):
                self.rightly()
        self.server.snapshots = []

    def identities(self):
        return {os.path.dirname(path) for path in files_in(snapshot_dir(self.server)) if path.endswith("/torc.identity")}

    def begin(self):
        self.keys, self.before = self.service.keys(), self.identities()

    def ended(self, command):
        """The server goes on with the SAVE of a client that was killed."""
        if command.code != 0 or self.mistake == BESIDE:
            self.server.snapshots = []

    def done(self, command):
        made = sorted(self.identities() - self.before)
        check(made, "there is no new snapshot: %s", command.said)
        new = Snapshot(made[-1], self.keys, {path: describe_file(path) for path in files_in(made[-1])})
        self.server.snapshots = [*self.server.snapshots, new][-SNAPSHOTS_KEPT:]


def take_snapshot(site, rng, service):
    save = Save(site, rng, RIGHTLY, service)
    save.prepare()
    save.rightly()
    return service.server.snapshots[-1]


class RestoreSnapshot(Step):
    """The empty directory is a new volume."""

    name = "restore"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, WRONG_FOLDER, EMPTY)
    cuts = (("fsync", 6), ("mkdir", 3), ("write", 3), ("rename", 1))
    finishes_when_repeated = False  # backups.md, "Snapshots": what a killed restore leaves may have to be removed first

    def prepare(self):
        site = self.site
        self.snapshot = take_snapshot(site, self.rng, site.single)
        source, self.target = self.snapshot.path, site.path("data/restored-%d")
        if self.mistake == EMPTY:
            site.shell("mkdir %s && mount -t tmpfs volume %s" % (self.target, self.target))
            site.mounts.append(self.target)
        elif self.mistake == WRONG_FOLDER:
            site.add_foreign(self.target + ".tmp/notes")
            source, self.target = self.rng.choice(((source, site.single.server.folder), (source, "files"), (source, "snapshots"),
                                                   (site.single.server.folder, source), (source, self.target)))
        self.words = ["restore", source, self.target]

    def run(self, before=()):
        return self.judge(self.launch(before), must=self.mistake == EMPTY)

    def check_midway(self, command):
        """A server refuses what was restored in part."""
        super().check_midway(command)
        if os.path.exists(self.target + "/torc.identity"):
            self.done(command)

    def done(self, command):
        server = self.site.spare(name="single", folder=self.target).start()
        checks.has_keys(server, self.snapshot.keys, command.said)
        server.stop()


class RewriteSettings(Step):
    """The single node's settings file is private, and reached by a link."""

    name = "CONFIG REWRITE"
    mistakes = (RIGHTLY, REPEATED, WRONG_SERVER)

    def prepare(self):
        self.before, self.value = describe_file("single.conf"), self.rng.randint(200, 900)
        self.site.add_foreign("files/single.conf.tmp")
        server = (self.site.cluster if self.mistake == WRONG_SERVER else self.site.single).server
        self.site.must(server, "CONFIG", "SET", "slowlog-max-len", self.value)
        self.words = ["-p", server.port, "CONFIG", "REWRITE"]

    def done(self, command):
        check_equal(describe_file("single.conf")[1:], self.before[1:], "the mode and link of the settings file")
        with open("files/single.conf") as file:
            text = file.read()
        check("edited by hand" in text and str(self.value) in text, "the settings file has %r: %s", text, command.said)
        self.site.foreign["files/single.conf"] = describe_file("files/single.conf")


class CreateCertificates(Step):
    """The wrong folder has the keys of another program."""

    name = "certs create"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, WRONG_FOLDER)
    cuts = (("fsync", 4), ("write", 20))
    finishes_when_repeated = False  # it never replaces a file, and its error names those to move away

    def prepare(self):
        self.folder = self.site.path("files/tls-%d")
        if self.mistake == WRONG_FOLDER:
            self.site.add_foreign("%s/%s" % (self.folder, self.rng.choice(("ca.key", "ca.crt", "n2.key", "n2.crt"))))
        self.words = ["certs", "create", "n1", "n2", "--dir", self.folder]

    def done(self, command):
        verified = subprocess.run("openssl verify -CAfile ca.crt n1.crt n2.crt", shell=True, cwd=self.folder, capture_output=True, text=True)
        check(verified.returncode == 0, "%s: %s", verified.stderr, command.said)
        self.site.foreign.update((path, describe_file(path)) for path in files_in(self.folder))


class InitEtcd(Step):
    name = "etcd init"
    mistakes = (*ANY, WRONG_NAME)
    cuts = (("sendto", 2), ("recvfrom", 2))

    def prepare(self):
        self.db = 0 if self.mistake == WRONG_NAME else "etcd"
        self.service.etcd_in_0 |= self.db == 0
        self.words = ["-p", self.server.port, "etcd", "init", *(["-n", 0] if self.mistake == WRONG_NAME else [])]

    def done(self, command):
        check(int(self.site.must(self.server, "-n", self.db, "DBSIZE").output) > 0, "there is no store: %s", command.said)


class Bench(Step):
    """The wrong name is that of the database that the writer uses."""

    name = "bench"
    mistakes = (RIGHTLY, KILLED, WRONG_NAME)
    cuts = (("sendto", 20),)

    def prepare(self):
        self.db = 0 if self.mistake == WRONG_NAME else COPY_DB
        self.words = ["-p", self.server.port, "bench", "set", "-n", self.db, "--keys", 50, "--clients", 2, "--for", "200ms"]

    def done(self, command):
        check(self.server.ask("DBSIZE", db=self.db) > 0, "its keys are not there: %s", command.said)


class Follow(Step):
    """A migration that is aimed at its own source. The suites `follow` and `moving` have the right use, which needs a Redis."""

    name = "import --follow"
    mistakes = (WRONG_SERVER,)

    def prepare(self):
        self.words = ["-p", self.server.port, "import", "redis://localhost:%d/0" % self.rng.choice(self.service.servers).port, "--follow"]

    def await_end(self, command):
        if not command.ends_within(OUTAGE_S):
            command.send(signal.SIGINT)

    def done(self, command):
        checks.has_keys(self.server, self.keys, command.said)


STEPS = [ImportFile, ImportServer, Follow, Export, Save, RestoreSnapshot, RewriteSettings, CreateCertificates, InitEtcd, Bench]
