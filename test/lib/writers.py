"""Writers that keep account of what a server acknowledged, and the check of it after a crash.

A unit is a set of keys that one command (or one transaction) changes together; each unit belongs to one
writer, so its changes have one order. For every unit the states that may be found after a crash are known:
the last acknowledged one, and those of the changes sent after it, in their order. Anything else is a lost
write, a torn one, or a write that nobody made.
"""

import random
import time

from load import Client, Load as Clients
from report import Failure, short, wait_for
from resp import Closed, Conn, ErrorReply, encode

BATCH_MAX = 24
# An absolute time, in the year 2096: the test sees whether exactly this expiry came back.
EXPIRE_AT_MS = 4000000000000
GROUP_KEYS = 4
READ_BATCH = 200
COLLECTION_ELEMENTS = 300
COLLECTION_CHANGES = 200  # between two DELs, on average
LONG_STRING_BYTES = 70000  # long enough to be edited in place


class Refused(Failure):
    """The server answered a write with an error."""


class Unit:
    """Keys with one history. A state is a tuple: the value (None: absent) of each key, then its expiry if asked."""

    def __init__(self, kind, name):
        self.kind = kind
        count = GROUP_KEYS if kind in ("mset", "multi") else 1
        self.keys = [b"%s:%s:%d" % (kind.encode(), name.encode(), index) for index in range(count)]
        self.states = [(None,) * count]
        self.expiry = kind == "ttl"
        if self.expiry:
            self.states = [(None, -2)]
        self.version = 0

    def change(self, rng):
        """The next change: its commands as bytes, the number of replies; the new state is appended."""
        self.version += 1
        last = self.states[-1]
        value = b"%d:%s" % (self.version, b"v" * rng.choice((1, 10, 100, 700, 3000)))
        key = self.keys[0]
        if self.kind == "set":
            command, state = encode("SET", key, value), (value,)
        elif self.kind == "incr":
            command, state = encode("INCR", key), (b"%d" % (int(last[0] or 0) + 1),)
        elif self.kind == "append":
            if last[0] and len(last[0]) > 2000:
                command, state = encode("SET", key, ""), (b"",)
            else:
                word = b"%d," % self.version
                command, state = encode("APPEND", key, word), ((last[0] or b"") + word,)
        elif self.kind == "del":
            if last[0] is None:
                command, state = encode("SET", key, value), (value,)
            else:
                command, state = encode("DEL", key), (None,)
        elif self.kind == "ttl":
            at_ms = EXPIRE_AT_MS + self.version
            command, state = encode("SET", key, value, "PXAT", at_ms), (value, at_ms)
        elif self.kind == "mset":
            words = [word for index, k in enumerate(self.keys) for word in (k, b"%d.%s" % (index, value))]
            command, state = encode("MSET", *words), tuple(words[1::2])
        else:
            words = [b"%d.%s" % (index, value) for index in range(GROUP_KEYS - 1)]
            sets = b"".join(encode("SET", k, v) for k, v in zip(self.keys, words))
            command = encode("MULTI") + sets + encode("INCR", self.keys[-1]) + encode("EXEC")
            state = tuple(words) + (b"%d" % (int(last[-1] or 0) + 1),)
        self.states.append(state)
        return command, GROUP_KEYS + 2 if self.kind == "multi" else 1

    def acknowledged(self):
        del self.states[0]

    def find(self, state):
        """Takes what is there after a crash as the new beginning; None if sound, else what is wrong."""
        if state in self.states:
            self.states = [state]
            return None
        allowed = self.states
        self.states = [state]
        if len(state) == GROUP_KEYS and any(part in (s[i] for s in allowed) for i, part in enumerate(state)):
            verdict = "torn"
        else:
            verdict = "lost or changed"
        return "%s %s: found %s, acknowledged %s, %d sent after it" % (
            self.keys[0].decode(), verdict, short(state, 160), short(allowed[0], 160), len(allowed) - 1)


class Collection(Unit):
    """A hash or a list that grows into a tree, and is deleted now and then. A state is a tuple of one: its elements."""

    def __init__(self, kind, name):
        super().__init__(kind, name)
        self.states = [((),)]

    def change(self, rng):
        self.version += 1
        key, (elements,) = self.keys[0], self.states[-1]
        value = b"%d:%s" % (self.version, b"v" * rng.choice((1, 100, 700)))
        if rng.randrange(COLLECTION_CHANGES) == 0:
            command, elements = encode("DEL", key), ()
        elif self.kind == "hash":
            fields = {b"f%d" % rng.randrange(COLLECTION_ELEMENTS): value for _ in range(rng.choice((1, 1, 40)))}
            command = encode("HSET", key, *(word for pair in fields.items() for word in pair))
            elements = tuple(sorted({**dict(elements), **fields}.items()))
        elif len(elements) < COLLECTION_ELEMENTS:
            command, elements = encode("RPUSH", key, value, value), elements + (value, value)
        else:
            command, elements = encode("LTRIM", key, 7, -1), elements[7:]
        self.states.append((elements,))
        return command, 1

    def read(self, conn):
        if self.kind == "list":
            return (tuple(conn.must("LRANGE", self.keys[0], 0, -1)),)
        words = conn.must("HGETALL", self.keys[0])
        return (tuple(sorted(zip(words[::2], words[1::2]))),)


class LongString(Unit):
    """A string that is edited in parts. A change of several parts must be there whole, or not at all."""

    def change(self, rng):
        self.version += 1
        key, value, word = self.keys[0], bytearray(self.states[-1][0] or b""), b"%07d" % self.version
        offsets = [rng.randrange(len(value) + 1) for _ in range(2)] + [len(value) + rng.randrange(20)]
        way = rng.randrange(4)
        if not LONG_STRING_BYTES <= len(value) < 2 * LONG_STRING_BYTES:
            value, offsets = rng.randbytes(LONG_STRING_BYTES), []
            command = encode("SET", key, value)
        elif way == 0:
            command, offsets = encode("APPEND", key, word), [len(value)]
        elif way == 1:
            command, offsets = encode("SETRANGE", key, offsets[0], word), offsets[:1]
        elif way == 2:
            word = word[-7:]
            command = encode("BITFIELD", key, *(part for at in offsets for part in ("SET", "u56", 8 * at, int.from_bytes(word, "big"))))
        else:
            command = encode("EVAL", "for i = 2, 4 do redis.call('SETRANGE', KEYS[1], ARGV[i], ARGV[1]) end return 1", 1, key, word, *offsets)
        for at in offsets:
            value = value.ljust(at, b"\0")
            value[at:at + len(word)] = word
        self.states.append((bytes(value),))
        return command, 1


KINDS = ("set", "set", "incr", "append", "del", "ttl", "mset", "multi")


class Writer:
    """One connection's worth of units."""

    def __init__(self, name, seed, units, collections):
        self.rng = random.Random("%s/%s" % (seed, name))
        self.units = [Unit(KINDS[index % len(KINDS)], "%s.%d" % (name, index)) for index in range(units)]
        self.units += [Collection(("hash", "list")[index % 2], "%s.%d" % (name, index)) for index in range(collections)]
        self.units += [LongString("long", "%s.%d" % (name, index)) for index in range(units // 16)]
        self.acknowledged = 0

    def batch(self, conn):
        chosen = [self.rng.choice(self.units) for _ in range(self.rng.randint(1, BATCH_MAX))]
        changes = [unit.change(self.rng) for unit in chosen]
        conn.send_raw(b"".join(command for command, _ in changes))
        for unit, (_, replies) in zip(chosen, changes):
            for _ in range(replies):
                reply = conn.reply()
            if isinstance(reply, ErrorReply) or reply is None:
                raise Refused("a write was refused: %r" % reply)
            unit.acknowledged()
            self.acknowledged += 1


class Connection(Client):
    """Runs a Writer until a write is refused or the connection breaks. It never reconnects: the account must be checked first."""

    def __init__(self, writer, port):
        super().__init__(lambda: Conn(port), pause_s=0)
        self.writer = writer
        self.refusal = None

    def step(self, conn):
        try:
            self.writer.batch(conn)
        except (Closed, ConnectionError):
            self.ending.set()
        except Refused as error:
            self.refusal = error
            self.ending.set()
        except OSError as error:
            raise Failure("a writer got no answer: %r" % error) from None


class Load:
    """Several writers against one server. Their account lasts over its restarts."""

    def __init__(self, seed, writers=4, units=32, collections=0):
        self.writers = [Writer("w%d" % index, seed, units, collections) for index in range(writers)]
        self.running = None

    @property
    def acknowledged(self):
        return sum(writer.acknowledged for writer in self.writers)

    def start(self, port):
        """Returns when all writers are at work."""
        self.running = Clients(*(Connection(writer, port) for writer in self.writers)).start()
        wait_for("a batch of each writer", lambda: all(client.steps or client.crash for client in self.running.clients), pause_s=0.001)

    def wait_acknowledged(self, count):
        """Until so many changes are acknowledged in all, or no writer is left: join() says why."""
        wait_for("%d acknowledged changes" % count,
                 lambda: self.acknowledged >= count or not any(client.thread.is_alive() for client in self.running.clients))

    def join(self, refusals=False):
        """After the server was killed, or to end the load in peace."""
        self.running.stop()
        for client in self.running.clients:
            if client.refusal and not refusals:
                raise client.refusal

    def join_after_crash(self):
        """As join(), where the disk failed before the server did: a refused write is no acknowledgement."""
        self.join(refusals=True)

    def run_for(self, port, seconds):
        self.start(port)
        time.sleep(seconds)

    def check(self, port):
        """Every unit must be in a state that may be; raises Failure with all that are not."""
        units = [unit for writer in self.writers for unit in writer.units]
        collections = [unit for unit in units if isinstance(unit, Collection)]
        strings = [unit for unit in units if not isinstance(unit, Collection)]
        units = strings + collections
        with Conn(port, timeout_s=60) as conn:
            found = read_units(conn, strings) + [unit.read(conn) for unit in collections]
        wrong = [text for text in (unit.find(state) for unit, state in zip(units, found)) if text]
        if wrong:
            raise Failure("%d of %d wrong after the restart:\n%s" % (len(wrong), len(units), "\n".join(wrong[:10])))


def read_units(conn, units):
    states = []
    for at in range(0, len(units), READ_BATCH):
        part = units[at : at + READ_BATCH]
        commands = []
        for unit in part:
            commands.append(["MGET"] + unit.keys)
            commands.append(["PEXPIRETIME", unit.keys[0]])
        replies = conn.pipeline(commands)
        for unit, values, expiry in zip(part, replies[::2], replies[1::2]):
            if isinstance(values, ErrorReply):
                raise Failure("reading %r: %r" % (unit.keys, values))
            states.append(tuple(values) + ((expiry,) if unit.expiry else ()))
    return states
