#!/usr/bin/python3
"""Tests pub/sub with Debian's python3-redis: redis_py_pubsub.py PORT [PORT ...]. With several ports, publishers and subscribers use
different nodes."""

import os
import sys
import threading
import time

import redis

PORTS = [int(port) for port in sys.argv[1:]]
COUNT = int(os.environ.get("MESSAGES", 2000))  # per publisher
WAIT_S = 180


def check(condition, what):
    if not condition:
        sys.exit("redis-py: " + what)


def client(index, **options):
    return redis.Redis(host="127.0.0.1", port=PORTS[index % len(PORTS)], **options)


def next_message(pubsub, what):
    deadline = time.monotonic() + WAIT_S
    while time.monotonic() < deadline:
        message = pubsub.get_message(timeout=1)
        if message is not None:
            return message
    sys.exit("redis-py: no message: " + what)


def subscribed(index, channels=(), patterns=()):
    pubsub = client(index).pubsub()
    if channels:
        pubsub.subscribe(*channels)
    if patterns:
        pubsub.psubscribe(*patterns)
    for _ in range(len(channels) + len(patterns)):
        check(next_message(pubsub, "subscribe")["type"].endswith("subscribe"), "a reply to SUBSCRIBE")
    return pubsub


def in_order():
    """Every message published after the subscription arrives once, in its publisher's order."""
    listeners = [subscribed(i, ["news"]) for i in range(3)] + [subscribed(i, [], ["n*", "other:*"]) for i in range(3)]

    def publish(index):
        pipe = client(index).pipeline(transaction=False)
        for number in range(COUNT):
            pipe.publish("news", "%d:%d" % (index, number))
        pipe.execute()

    threads = [threading.Thread(target=publish, args=(i,)) for i in range(3)]
    for thread in threads:
        thread.start()
    for listener in listeners:
        seen = [0, 0, 0]
        for _ in range(3 * COUNT):
            message = next_message(listener, "seen %s" % seen)
            publisher, number = map(int, message["data"].split(b":"))
            check(message["channel"] == b"news" and number == seen[publisher], "%s after %s" % (message, seen))
            seen[publisher] += 1
    for thread in threads:
        thread.join()
    for listener in listeners:
        check(listener.get_message(timeout=0) is None, "a message too many")
        listener.close()


def handlers_and_threads():
    """Tests callbacks, run_in_thread(), and a subscriber's PING and UNSUBSCRIBE."""
    got = []
    pubsub = client(0).pubsub(ignore_subscribe_messages=True)
    pubsub.subscribe(**{"calls": got.append})
    thread = pubsub.run_in_thread(sleep_time=0.01)
    deadline = time.monotonic() + WAIT_S
    while not got and time.monotonic() < deadline:
        client(1).publish("calls", "x")
        time.sleep(0.01)
    thread.stop()
    thread.join()
    check(got and got[0]["data"] == b"x", "a callback")
    pubsub = subscribed(0, ["a", "b"])
    pubsub.ping()
    check(next_message(pubsub, "PING")["type"] == "pong", "PING of a subscriber")
    pubsub.unsubscribe()
    check([next_message(pubsub, "UNSUBSCRIBE")["data"] for _ in range(2)] == [1, 0], "UNSUBSCRIBE")
    pubsub.close()


def in_transactions():
    """A message published in an EXEC arrives after the commit, so the subscriber can read the EXEC's writes."""
    listener = subscribed(1, ["jobs"])
    for number in range(50):
        with client(0).pipeline() as pipe:
            pipe.set("job", number).publish("jobs", number).incr("jobs:done").execute()
        check(int(next_message(listener, "from EXEC")["data"]) == number, "a message from EXEC")
        check(int(client(1).get("job")) >= number, "a message before its write")
    listener.close()


def figures():
    listener = subscribed(0, ["figures:a", "figures:b"], ["figures:*"])
    counts = dict(client(0).pubsub_numsub("figures:a", "figures:none"))
    check(counts == {b"figures:a": 1, b"figures:none": 0}, "PUBSUB NUMSUB: %s" % counts)
    check(sorted(client(0).pubsub_channels("figures:*")) == [b"figures:a", b"figures:b"], "PUBSUB CHANNELS")
    deadline = time.monotonic() + WAIT_S
    while client(0).pubsub_numpat() > 1 and time.monotonic() < deadline:  # the server may still count closed subscribers
        time.sleep(0.01)
    check(client(0).pubsub_numpat() == 1, "PUBSUB NUMPAT")
    check(client(0).publish("figures:a", "x") == 2, "receivers of PUBLISH")
    listener.close()


client(0).flushall()
in_order()
handlers_and_threads()
in_transactions()
figures()
