"""A cluster in whose table and blob files a test flips bytes."""

import contextlib
import glob
import os
import random
import re

from cluster import Cluster
from report import check, check_equal

HEAL_S = 120


class Rig(Cluster):
    """A cluster whose keys are all in files. Values are random, so a file has their bytes as they are."""

    def __init__(self, *flags, nodes=3, replicas=3, shards=1, keys=1200, value_bytes=200):
        super().__init__(nodes, failover=True, extra=["--partitions", "4", "--shards", str(shards), "--replicas", str(replicas),
                                                      "--election-timeout", "1s", *flags])
        self.replicas = replicas
        self.random = random.Random(1)
        self.values = {b"k%d" % number: self.random.randbytes(value_bytes) for number in range(keys)}
        self.damaged = set()

    def fill(self):
        self.write(self.values)
        self.expect_copies()
        for i in self.alive():
            self.call(i, "SAVE")

    def write(self, keys):
        self.replies(0, [("SET", key, self.values[key]) for key in keys])

    def files(self, i, kind="sst"):
        return glob.glob(os.path.join(self.nodes[i].data_dir, "rocks", "*." + kind))

    def flip(self, i, text, kind="sst"):
        """Flips a byte of `text` in each of the node's files that has it. Returns whether any has."""
        found = False
        for path in self.files(i, kind):
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:  # a compaction may remove it
                at = file.read().find(text)
                if at >= 0:
                    os.pwrite(file.fileno(), bytes([text[0] ^ 0xff]), at)
                    self.damaged.add(path)
                    found = True
        return found

    def damage(self, i, key, kind="sst"):
        return self.flip(i, self.values[key][50:70], kind)

    def undamage(self, i, key):
        text = self.values[key][50:70]
        check(self.flip(i, bytes([text[0] ^ 0xff]) + text[1:]), "the damaged file of node %d is gone", i)

    def restart_damaged(self, nodes, keys, kind="sst"):
        """After a restart, no cache has the damaged rows."""
        for i in nodes:
            self.stop(i)
            check(any([self.damage(i, key, kind) for key in keys]), "node %d has none of the keys", i)
        for i in nodes:
            self.start(i, wait=False)
        for i in nodes:
            self.nodes[i].wait_ready()

    def holders(self, key):
        def holds(path):
            with open(path, "rb") as file:
                return self.values[key][50:70] in file.read()

        return [i for i in self.alive() if any(map(holds, self.files(i)))]

    def add_table(self, i):
        self.replies(0, [("SET", "filler%d" % number, "x") for number in range(20)])
        self.call(i, "SAVE")

    def compact(self, i):
        """A compaction begins at eight overlapping files."""
        for _ in range(9):
            self.add_table(i)

    def end_compactions(self, i):
        """A compaction that has read a table before it is damaged replaces it by a whole one. None runs or is due while a
        compacted store has at most eight tables, and further tables bring the next one on."""
        self.until("no compaction is due", lambda: len(self.files(i)) <= 8 or self.add_table(i))

    def expect_copies(self):
        level = "ONE" if "quorum" in self.extra else "LOCAL"

        def has(i):
            with self.conn(i, timeout_s=60) as conn:
                replies = conn.pipeline([("AT", level, "GET", key) for key in self.values])
            return [got == want for got, want in zip(replies, self.values.values())]

        self.until("all copies of all keys", lambda: min(map(sum, zip(*map(has, self.alive())))) >= self.replicas)

    def expect_gone(self):
        self.until("the damaged files are gone", lambda: not any(map(os.path.exists, self.damaged)), HEAL_S)

    def expect_healed(self):
        self.expect_gone()
        self.until("health is ok", lambda: all(self.nothing_moves(i) and self.status(i)[b"health"] == b"ok" for i in self.alive()), HEAL_S)
        self.expect_copies()
        for node in self.nodes:
            check("cold_tier_unwritable" not in node.log_text(), "a store became unwritable")
            named = {os.path.join(node.data_dir, "rocks", name) for name in re.findall(r"cold_tier_damaged file=(\S+)", node.log_text())}
            check_equal(named - self.damaged, set(), "intact files that were reported as damaged")
