#!/usr/bin/python3
"""Real work through python3-redis' cluster client: redis_py_cluster.py PORT [KEYS, at least 300]"""

import os
import sys

from redis.cluster import RedisCluster

KEYS = int(sys.argv[2]) if sys.argv[2:] else 2000
RUN = os.urandom(4).hex()  # FLUSHALL is not needed then


def check(condition, what):
    if not condition:
        sys.exit("redis-py cluster: " + what)


def main():
    client = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]))
    check(len(client.get_nodes()) >= 3, "it found %d nodes" % len(client.get_nodes()))
    for index in range(KEYS):
        check(client.set("pyc:%d" % index, "value %d" % index), "SET")
    for index in range(KEYS):
        check(client.get("pyc:%d" % index) == b"value %d" % index, "GET pyc:%d" % index)
    check(client.get("pyc:absent") is None, "GET of an absent key")
    pipe = client.pipeline()
    for index in range(500):
        pipe.incr("n:%s:%d" % (RUN, index))
        pipe.incr("n:%s:%d" % (RUN, index))
    replies = pipe.execute()
    check(replies == [1, 2] * 500, "replies of a pipeline over many slots")
    client.mset({"{tag}a": 1, "{tag}b": 2})
    check(client.mget("{tag}a", "{tag}b", "{tag}c") == [b"1", b"2", None], "MGET of one slot")
    wanted = {"pyc:%d" % index: None for index in range(100)}
    got = client.mget_nonatomic(list(wanted))
    check(got == [b"value %d" % index for index in range(100)], "MGET over many slots")
    every = bytes(range(256)) * 40
    client.set(b"bin\x00\xff\r\n", every)
    check(client.get(b"bin\x00\xff\r\n") == every, "binary bytes")
    seen = set(client.scan_iter("pyc:*", count=500))
    check(len(seen) == KEYS, "SCAN over all nodes found %d of %d keys" % (len(seen), KEYS))
    check(client.keyslot("foo") == client.cluster_keyslot("foo") == 12182, "the slot of a key")
    check(client.exists("pyc:1", "pyc:2", "pyc:absent") == 2, "EXISTS over many slots")
    check(client.delete(*wanted) == 100, "DEL over many slots")
    check(client.get("pyc:7") is None, "GET of a deleted key")
    keys = client.keys("*")
    check(len(keys) == len(set(keys)), "KEYS of all masters has %d keys twice" % (len(keys) - len(set(keys))))
    check(client.dbsize() == len(keys), "DBSIZE of all masters is %d for %d keys" % (client.dbsize(), len(keys)))
    with_replicas = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), read_from_replicas=True)
    check(with_replicas.set("r", "1"), "SET")
    check(all(with_replicas.get("pyc:%d" % index) == b"value %d" % index for index in range(200, 300)),
          "reads that may go to replicas")
    print("redis-py cluster: well")


main()
