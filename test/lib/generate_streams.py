"""Random commands on streams, for the differential test: the profile `streams` of generate.py.

Ids are explicit and small, so that both servers have the same ones and commands hit the same entries. Idle times are 0 or hours.
"""

KEYS = ["s1", "s2", "s3"]
HOUR_MS = 3600000


class StreamCommands:
    def __init__(self, rng):
        self.rng = rng
        self.top = 1  # generated ids are close to this number
        self.makers = [self.add] * 6 + [self.read_group] * 4 + [self.group] * 2 + [self.info] * 3 + [
            self.delete, self.trim, self.set_id, self.range, self.read, self.ack, self.pending, self.claim, self.claim,
            self.autoclaim]

    def next(self):
        return self.rng.choice(self.makers)().encode().split()

    def one(self, *choices):
        return self.rng.choice(choices)

    def key(self):
        return self.one(KEYS[0], *KEYS)

    def key_and_group(self):
        return "%s %s" % (self.key(), self.one("g", "g", "h"))

    def consumer(self):
        return self.one("ann", "bob", "cat")

    def id(self):
        return "%d%s" % (max(0, self.top + 1 - self.rng.randrange(self.one(4, 20, 100))), self.one("", "-0", "-1"))

    def ids(self):
        return " ".join(self.id() for _ in range(self.rng.randint(1, 6)))

    def bound(self, edge):
        return self.one(edge, self.id(), "(" + self.id())

    def count(self):
        return self.one("", "COUNT 1", "COUNT 3", "COUNT 20")

    def threshold(self):
        return self.one("MAXLEN %d" % self.one(0, 3, 30, 80, 80), "MINID = %d" % max(0, self.top - self.one(-1, 20, 90, 90)))

    def add(self):
        self.top += self.one(0, 1)
        options = self.one(*[""] * 18, "NOMKSTREAM", self.threshold())
        return "XADD %s %s %d-* f %s" % (self.key(), options, self.top, "v" * self.one(1, 10, 100, 100, 1500))

    def delete(self):
        return "XDEL %s %s" % (self.key(), self.id())

    def trim(self):
        return self.one(*["XTRIM %s %s" % (self.key(), self.threshold())] * 9, "DEL " + self.key(),
                        "COPY %s %s REPLACE" % (self.key(), self.key()))

    def set_id(self):
        return "XSETID %s %s %s" % (self.key(), self.id(), self.one("", "ENTRIESADDED %d" % self.one(0, 50), "MAXDELETEDID " + self.id()))

    def range(self):
        low, high = self.bound("-"), self.bound("+")
        return "%s %s %s %s %s" % (*self.one(("XRANGE", self.key(), low, high), ("XREVRANGE", self.key(), high, low)), self.count())

    def streams(self, *special):
        keys = [self.key() for _ in range(self.one(1, 1, 2, 3))]
        return "%s STREAMS %s %s" % (self.count(), " ".join(keys), " ".join(self.one(self.id(), *special) for _ in keys))

    def read(self):
        return "XREAD " + self.streams("$")

    def read_group(self):
        return "XREADGROUP GROUP %s %s %s %s" % (self.one("g", "g", "h"), self.consumer(), self.one("", "", "", "NOACK"),
                                                 self.streams(">", ">", ">", "0"))

    def group(self):
        position = "%s %s" % (self.one("0", "$", self.id()), self.one("", "", "ENTRIESREAD %d" % self.rng.randrange(20)))
        verb, rest = self.one(*[("CREATE", position + " MKSTREAM")] * 6, *[("SETID", position)] * 2, ("DESTROY", ""),
                              ("CREATECONSUMER", self.consumer()), ("DELCONSUMER", self.consumer()))
        return "XGROUP %s %s %s" % (verb, self.key_and_group(), rest)

    def info(self):
        key = self.key()
        return "XINFO " + self.one("GROUPS " + key, "GROUPS " + key, "STREAM " + key, "STREAM %s FULL %s" % (key, self.one("COUNT 0", "")),
                                   "CONSUMERS " + self.key_and_group())

    def ack(self):
        return "XACK %s %s" % (self.key_and_group(), self.ids())

    def pending(self):
        listing = "%s %s %s %d %s" % (self.one("", "IDLE %d" % HOUR_MS), self.bound("-"), self.bound("+"), self.one(1, 5, 100),
                                      self.one("", self.consumer()))
        return "XPENDING %s %s" % (self.key_and_group(), self.one("", listing, listing))

    def claimant(self):
        return "%s %s %d" % (self.key_and_group(), self.consumer(), self.one(0, HOUR_MS))

    def claim(self):
        options = ["FORCE", "JUSTID", "IDLE %d" % (2 * HOUR_MS), "TIME 1000", "RETRYCOUNT 5", "LASTID " + self.id()]
        return "XCLAIM %s %s %s" % (self.claimant(), self.ids(), " ".join(self.rng.sample(options, self.one(0, 1, 2))))

    def autoclaim(self):
        return "XAUTOCLAIM %s %s %s %s" % (self.claimant(), self.bound("-"), self.count(), self.one("", "JUSTID"))


class StreamDeletes(StreamCommands):
    """The profiles `stream_deletes` and `stream_trims`: workers of a queue that use the deletes of Redis 8.

    Only the second has MAXLEN with ACKED, whose result in Redis depends on the size of its nodes."""

    def __init__(self, rng, maxlen_acked):
        super().__init__(rng)
        self.maxlen_acked = maxlen_acked
        self.makers = [self.add] * 8 + [self.read_group, self.ack, self.delete] * 3 + [
            self.group, self.trim, self.range, self.pending, self.claim, self.autoclaim, self.info]

    def key(self):
        return KEYS[0]

    def refs(self):
        return self.one("", "KEEPREF", "DELREF", "DELREF", *["ACKED"] * 8)

    def threshold(self):
        threshold, refs = super().threshold(), self.refs()
        if threshold.startswith("MAXLEN") and refs == "ACKED" and not self.maxlen_acked:
            threshold = "MINID " + self.id()
        return "%s %s" % (threshold, refs)

    def trim(self):
        return "XTRIM %s %s" % (self.key(), self.threshold())

    def delete(self):
        ids = self.ids()
        return "%s %s IDS %d %s" % (self.one("XDELEX " + self.key(), "XACKDEL " + self.key_and_group()), self.refs(), len(ids.split()), ids)
