"""redis-py for test/suites/sentinel_clients, which describes the arguments, input and output."""
import sys

import redis.sentinel

_, password, sentinel_password, *ports = sys.argv[1:]
nodes = redis.sentinel.Sentinel([("127.0.0.1", int(port)) for port in ports], sentinel_kwargs={"password": sentinel_password})
db = nodes.master_for("mymaster", password=password)
for a, b, value in map(str.split, sys.stdin):
    try:
        db.set(a, value)
        print(b" ".join(db.mget(a, b)).decode(), flush=True)
    except redis.RedisError as error:
        print("error", repr(error), flush=True)
