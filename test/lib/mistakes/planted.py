"""Steps that do harm behind the back of the account. Each check must notice its own."""

from mistakes import checks
from mistakes.backups import back_up
from mistakes.data import ImportFile, take_snapshot
from mistakes.step import RIGHTLY, Step


class Planted(Step):
    mistakes = (RIGHTLY,)
    noticed_as = None  # a part of the failure's text


class LostKey(Planted):
    name, noticed_as = "planted: a lost key", "acknowledged keys are gone"

    def play(self):
        self.site.must(self.server, "HDEL", self.service.name + ":hash", "%032d" % 7)


class LostPages(Planted):
    name, noticed_as = "planted: a backup loses its pages", "a kept backup does not restore"

    def play(self):
        back_up(self.site, self.rng, self.service)
        checks.backups_restore(self.site)
        self.site.shell("rm -r %s/pages/*" % self.service.store.path)


class LostSnapshot(Planted):
    name, noticed_as = "planted: a lost snapshot", "a kept snapshot"

    def play(self):
        self.site.shell("rm -r " + take_snapshot(self.site, self.rng, self.service).path)


class NotDone(ImportFile, Planted):
    name, noticed_as = "planted: exit 0 without the work", "lacks 5000 of 5000 keys"
    mistakes = Planted.mistakes

    def prepare(self):
        super().prepare()
        self.words.append("--dry-run")


class ForeignFile(Planted):
    name, noticed_as = "planted: a foreign file becomes public", "a file that Torc did not make"

    def play(self):
        self.site.shell("chmod 644 files/single.conf")


class SecondCluster(Planted):
    name, noticed_as = "planted: a second cluster", "clusters that nodes set up as one have formed"

    def play(self):
        other = self.site.new_member(joins=False).start()
        self.site.must(other, "CLUSTER", "FOUND")
        checks.are_one_cluster([*self.site.cluster.servers, other], seconds=3)


class UnsafeStop(Planted):
    name, noticed_as = "planted: a stop that was not safe", "but then a write fails"

    def play(self):
        for server in self.site.cluster.servers[1:]:
            server.kill()
        checks.takes_writes(self.site, "it was safe to stop", seconds=1)


STEPS = [LostKey, LostPages, LostSnapshot, NotDone, ForeignFile, SecondCluster, UnsafeStop]
