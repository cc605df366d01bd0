"""Steps on backup stores."""

import json
import os
import signal
import time

from mistakes import checks
from mistakes.data import Export
from mistakes.site import WAIT_S, Backup, Store, files_in
from mistakes.step import (ANY, BESIDE, CLOCKS, EMPTY, KILLED, NODE_DOWN, OLDER_COPY, OWN_CLOCK, REPEATED, RIGHTLY, WRONG_FOLDER, WRONG_NAME,
                           WRONG_SERVER, Step)
from report import check, check_equal, wait_for

NOTES = ("backups/README", "backups/20200101T030000Z.txt", "backups/upload.part", "partial/README", "pages/00/SHA256SUMS", "points/README",
         "changes/20200101T030000Z/notes", "running/cron.pid", "torc-backup.json.old")


def back_up(site, rng, service, count=1):
    """The latest of so many new backups."""
    for _ in range(count):
        Create(site, rng, RIGHTLY, service).play()
    return service.store.backups()[-1]


def into_new(service):
    """A new server needs no login, so a restore into it must be told to do without the users that the backup's server had."""
    return ["--without-users"] * (len(service.server.ask("ACL", "USERS")) > 1)


class Adds(Step):
    """A command that adds to a store. The wrong folder is the other service's store."""

    cuts = (("sendto", 12), ("rename", 2), ("syncfs", 2), ("fsync", 2))

    def prepare(self):
        self.owner = self.site.other_than(self.service) if self.mistake == WRONG_FOLDER else self.service
        self.store = self.owner.store
        if self.mistake == WRONG_FOLDER:
            back_up(self.site, self.rng, self.owner)
        self.keys = self.wanted_keys()  # a command beside this one may add a backup first

    def wanted_keys(self):
        return self.owner.keys()

    def ended(self, command):
        self.store.learn(self.keys)

    def companions(self):
        return [None, Create, Mark, Prune, Export]

    def finish(self):
        if self.mistake in (WRONG_FOLDER, WRONG_SERVER):
            back_up(self.site, self.rng, self.owner)  # the owner's next backup still works
        if self.was_killed:
            # backups.md, "Prune": it fails for an hour now. So the following steps get a new store.
            Prune(self.site, self.rng, KILLED, self.service).once()
            self.service.store = Store(self.site, self.service.name)


class Create(Adds):
    """The wrong server is a staging server, which was once restored from this store. The older copy is one of the store."""

    name = "backup create"
    mistakes = (*ANY, *CLOCKS, WRONG_SERVER, WRONG_FOLDER, OLDER_COPY)

    def prepare(self):
        super().prepare()
        site, store = self.site, self.store
        if self.mistake == WRONG_SERVER:
            back_up(site, self.rng, self.service)
            self.server = site.spare().start()
            site.must(self.server, "backup", "restore", store.path, *into_new(self.service))
            back_up(site, self.rng, self.service)
        elif self.mistake == OLDER_COPY:
            back_up(site, self.rng, self.service)
            site.shell("cp -a %s older-store" % store.path)
            kept, seen = list(store.kept), set(store.seen)
            back_up(site, self.rng, self.service)
            site.shell("rm -r %s && mv older-store %s" % (store.path, store.path))
            store.kept, store.seen = kept, seen
        self.words = ["-p", self.server.port, "--json", "backup", "create", store.path]

    def done(self, command):
        name = json.loads(next(line for line in command.output.splitlines() if line.startswith("{")))["name"]
        check(name in self.store.listed(), "its backup is not listed: %s", command.said)
        if self.mistake != BESIDE:
            checks.restores(self.site, self.store, [], self.keys, "the latest backup is not the one made last")


class Mark(Adds):
    name = "backup mark"
    mistakes = (*ANY, OWN_CLOCK, WRONG_FOLDER)
    finishes_when_repeated = False  # restore.md: a mark's name can be used only once

    def prepare(self):
        super().prepare()
        self.at = self.site.path("mark-%d")
        self.words = ["-p", self.server.port, "backup", "mark", self.store.path, self.at]

    def done(self, command):
        """Beside a backup, the mark may build on the one before. It is checked now, and kept if its backup is certain."""
        if self.mistake != BESIDE:
            self.store.kept.append(Backup(self.store.backups()[-1].name, self.keys, self.at))
        elif not self.store.pruned:
            checks.restores(self.site, self.store, ["--at", self.at], self.keys, "a new mark does not restore")


class Archive(Adds):
    """It runs until it has stored a point in time."""

    name = "backup archive"
    mistakes = (*ANY, WRONG_FOLDER)

    def prepare(self):
        super().prepare()
        self.words = ["-p", self.server.port, "backup", "archive", self.store.path, "--every", "1s"]

    def points(self):
        return set(files_in(self.store.path + "/points"))

    def begin(self):
        super().begin()
        self.before = self.points()

    def companions(self):
        return [Create, Mark, Prune]

    def await_end(self, command):
        self.site.script.append("sleep 3")
        wait_for("archive stores two points, or ends", lambda: len(self.points() - self.before) >= 2 or command.process.poll() is not None, WAIT_S)
        self.stored = command.process.poll() is None
        command.send(signal.SIGINT)

    def done(self, command):
        if self.stored:
            checks.restores(self.site, self.store, ["--at", int(time.time() * 1000)], self.keys, "the last point in time does not restore")


class Prune(Step):
    """The store may also have an operator's notes. The wrong folder is no store at all."""

    name = "backup prune"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, OWN_CLOCK, WRONG_FOLDER)
    cuts = (("unlink", 3), ("rename", 1), ("syncfs", 1))
    finishes_when_repeated = False  # backups.md, "Prune": a killed command leaves its lock

    def prepare(self):
        self.store = self.service.store
        back_up(self.site, self.rng, self.service, max(0, 2 - len(self.store.backups())))
        self.aim()
        for name in NOTES if self.mistake in (REPEATED, KILLED) else ():
            self.site.add_foreign("%s/%s" % (self.store.path, name))

    def aim(self):
        self.keep = "14d" if self.mistake == OWN_CLOCK else 1
        path = self.store.path
        if self.mistake == WRONG_FOLDER:
            self.site.add_foreign("files/backups/20200101T030000Z")
            path = self.rng.choice(("files", "backups", "snapshots", self.server.folder, path + "/backups"))
        self.words = ["backup", "prune", path, "--keep", self.keep]

    def once(self):
        self.store = self.service.store
        self.aim()
        self.run()
        self.finish()

    def companions(self):
        return [None, Create, Mark, Verify]

    def begin(self):
        self.doomed = [backup.name for backup in self.store.backups()[:-1]] if self.keep == 1 and self.mistake != WRONG_FOLDER else []
        self.store.pruned = True

    def check_midway(self, command):
        self.store.keep_last(1)
        super().check_midway(command)

    def done(self, command):
        """backups.md, "Prune": a backup that is being restored may stay, and so does one whose restore was killed."""
        if self.mistake != BESIDE:
            held = {os.path.basename(path).partition("-")[2] for path in files_in(self.store.path + "/holds")} & self.store.held
            check_equal(set(self.doomed) & set(self.store.listed()) - held, set(), "backups left after " + command.said)

    def finish(self):
        if self.keep == 1 and self.mistake != WRONG_FOLDER:
            self.store.keep_last(1)
        self.store.pruned = False
        if self.was_killed:
            self.service.store = Store(self.site, self.service.name)


class Verify(Step):
    """The older copy is one of the store, and was made while a backup was written: it lacks a page."""

    name = "backup verify"
    mistakes = (RIGHTLY, KILLED, BESIDE, OLDER_COPY, WRONG_NAME, EMPTY)
    cuts = (("sendto", 30), ("rename", 1))

    def prepare(self):
        self.backup, self.store = back_up(self.site, self.rng, self.service), self.service.store
        path, name = self.store.path, self.backup.name
        if self.mistake in (OLDER_COPY, EMPTY):
            self.store = Store(self.site, "copy")
            self.site.shell("mkdir " + self.store.path)
        if self.mistake == OLDER_COPY:
            self.site.shell("cp -a %s/. %s && rm %s" % (path, self.store.path, max(files_in(path + "/pages"), key=os.path.getmtime).replace(path, self.store.path)))
        self.words = ["backup", "verify", self.store.path, "19990101T000000Z" if self.mistake == WRONG_NAME else name, "--restore"]

    def companions(self):
        return [None, Create]

    def done(self, command):
        checks.restores(self.site, self.store, [self.words[3]], self.backup.keys, "a backup that verifies does not restore")


class Restores(Step):
    def ended(self, command):
        if command.code in (-signal.SIGKILL, 128 + signal.SIGKILL):
            self.service.store.held.add(self.backup.name)


class Restore(Restores):
    """The newest state, which is a backup or a point in time, into a new server. The wrong server has keys of its own."""

    name = "backup restore"
    mistakes = (RIGHTLY, REPEATED, KILLED, BESIDE, OWN_CLOCK, WRONG_SERVER)
    cuts = (("sendto", 40), ("recvfrom", 40))

    def prepare(self):
        back_up(self.site, self.rng, self.service, 2)
        if self.rng.random() < 0.5:
            Mark(self.site, self.rng, RIGHTLY, self.service).play()
        self.backup = self.service.store.kept[-1]
        self.target = self.rng.choice(self.site.services()).server if self.mistake == WRONG_SERVER else self.site.spare().start()
        self.words = ["-p", self.target.port, "backup", "restore", self.service.store.path, *into_new(self.service)]

    def companions(self):
        return [None, Create, Prune]

    def done(self, command):
        checks.has_keys(self.target, self.backup.keys, command.said)


class RollBack(Restores):
    """Back to the backup before the latest, with the clients stopped, as restore.md says."""

    name = "backup restore --replace"
    mistakes = (*ANY, WRONG_NAME, EMPTY)
    cuts = (("sendto", 80), ("recvfrom", 80))

    def play(self):
        with self.service.writing:
            super().play()

    def prepare(self):
        self.backup, self.unwanted = back_up(self.site, self.rng, self.service), self.site.path("unwanted-%d")
        self.site.must(self.server, "SET", self.unwanted, 1)
        back_up(self.site, self.rng, self.service)
        path = self.site.path("backups/unmounted-%d") if self.mistake == EMPTY else self.service.store.path
        self.site.shell("mkdir -p " + path)
        self.words = ["-p", self.server.port, "backup", "restore", path, self.backup.name[:-1 if self.mistake == WRONG_NAME else None], "--replace"]

    def check_midway(self, command):
        """restore.md, "An interrupted restore": keys may be missing until the command is repeated."""

    def recover(self):
        checks.takes_writes(self.site, "all nodes run")

    def done(self, command):
        checks.has_keys(self.server, self.backup.keys, command.said)
        check(self.server.ask("EXISTS", self.unwanted) == 0, "a newer key is still there: %s", command.said)


class RollBackAtNight(RollBack):
    """The nightly prune runs meanwhile. It may come first, and then the restore fails before it deletes."""

    name = "backup restore --replace of a backup that is due to be pruned"
    mistakes = (BESIDE,)
    finishes_when_repeated = False

    def companions(self):
        return [Prune]


class RollBackStrictQuorum(RollBack):
    """A quorum keyspace needs all replicas for a write. The node is known to be down, so the restore can refuse before it deletes."""

    name = "backup restore --replace of a keyspace with WRITE 3"
    mistakes = (NODE_DOWN,)
    outages = ("long before",)

    def prepare(self):
        self.site.must(self.server, "KEYSPACE", "ALTER", "flags", "READ", 1, "WRITE", 3)
        super().prepare()

    check_midway = Step.check_midway

    def finish(self):
        self.site.must(self.server, "KEYSPACE", "ALTER", "flags", "READ", 2, "WRITE", 2)


STEPS = [Create, Mark, Archive, Prune, Verify, Restore, RollBack, RollBackAtNight, RollBackStrictQuorum]
