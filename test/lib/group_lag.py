"""The `lag` of consumer groups. Redis 7.0 gets it wrong after trims and deletes, so it is compared with a count of the unread entries."""

import random

from cluster import fields
from report import check


def check_lags(server, deletes):
    """Runs fixed random commands, and checks the lag after each. Only XDEL may make it null."""
    rng, found = random.Random(1), []
    with server.connect() as conn:
        for top in range(500):
            if top % 50 == 0:
                conn.must("DEL", "capped")
                conn.must("XGROUP", "CREATE", "capped", "g", 0, "MKSTREAM")
            add, few = "%d f v" % (top + 1), rng.randrange(5)
            near = max(0, top - rng.randrange(10))
            line = rng.choice(["XADD capped " + add] * 4 + ["XREADGROUP GROUP g c COUNT %d STREAMS capped >" % few] * 2 + [
                "XADD capped MAXLEN %d %s" % (few, add), "XTRIM capped MINID %d" % near] + ["XDEL capped %d" % near] * deletes)
            conn.must(*line.split())
            group = fields(conn.must("XINFO", "GROUPS", "capped")[0])
            unread = len(conn.must("XRANGE", "capped", b"(" + group[b"last-delivered-id"], "+"))
            found.append((line, group[b"entries-read"], group[b"lag"]))
            check(group[b"lag"] == unread or (deletes and group[b"lag"] is None), "%d entries are unread after %s", unread, found[-8:])
        conn.must("DEL", "capped")


def check_counts(torc):
    for deletes in (False, True):
        check_lags(torc, deletes)
