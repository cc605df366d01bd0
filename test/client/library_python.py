#!/usr/bin/python3
"""Tests Debian's Python libraries that use Lua scripts: python3-redis's locks, django-redis's cache and flask-limiter's limits.

    library_python.py PORT [PORT...]      all ports serve the same keys
"""

import sys
import threading
import time

import django
import flask
import flask_limiter
import flask_limiter.util
import redis
from django.conf import settings

PORTS = [int(port) for port in sys.argv[1:]]
WORKERS, ROUNDS = 8, 10
ALLOWED, ASKED = 20, 50


def check(condition, what):
    if not condition:
        sys.exit("library_python.py: " + what)


def client(number):
    return redis.Redis(port=PORTS[number % len(PORTS)])


def locks():
    one, other = client(0), client(1)
    held = one.lock("py:lock", timeout=20)
    check(held.acquire(blocking=False), "a free lock")
    check(not other.lock("py:lock", timeout=20).acquire(blocking=False), "a lock that another has")
    check(held.extend(30) and other.pttl("py:lock") > 40000, "a longer lock")
    check(held.reacquire() and other.pttl("py:lock") <= 20000, "a lock taken anew")
    held.release()
    check(other.exists("py:lock") == 0, "a lock given back")
    late = one.lock("py:lock", timeout=0.1)
    late.acquire()
    time.sleep(0.2)
    with other.lock("py:lock", timeout=20):
        try:
            late.release()
            check(False, "another's lock was given back")
        except redis.exceptions.LockNotOwnedError:
            pass


def counted():
    """Threads increment a counter by GET and SET under the lock. No increment may be lost."""
    def work(number):
        mine = client(number)
        for _ in range(ROUNDS):
            with mine.lock("py:sum:lock", timeout=20, sleep=0.005):
                mine.set("py:sum", int(mine.get("py:sum")) + 1)

    client(0).set("py:sum", 0)
    threads = [threading.Thread(target=work, args=(number,)) for number in range(WORKERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check(client(0).get("py:sum") == b"%d" % (WORKERS * ROUNDS), "sum of numbers added with a lock")


def django_cache():
    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                           "LOCATION": "redis://127.0.0.1:%d/0" % PORTS[0]}})
    django.setup()
    from django.core.cache import cache
    cache.set("visits", 5, timeout=100)
    check(cache.incr("visits", 3) == 8 and cache.decr("visits") == 7, "incr and decr")
    check(0 < cache.ttl("visits") <= 100, "the time to live after incr")
    try:
        cache.incr("absent")
        check(False, "incr of an absent key made one")
    except ValueError:
        pass
    cache.set_many({"page:%d" % number: {"number": number} for number in range(50)})
    check(cache.get("page:7") == {"number": 7}, "a value that is an object")
    check(cache.delete_pattern("page:*") == 50, "delete_pattern")
    with cache.lock("job", timeout=20):
        check(cache.get("visits") == 7, "a read with a lock")


def flask_limits():
    statuses = []
    for port in PORTS:
        app = flask.Flask("limits")
        flask_limiter.Limiter(flask_limiter.util.get_remote_address, app=app, storage_uri="redis://127.0.0.1:%d" % port,
                              default_limits=["%d per hour" % ALLOWED])
        app.add_url_rule("/", "page", lambda: "ok")
        page = app.test_client()
        statuses += [page.get("/").status_code for _ in range(ASKED // len(PORTS))]
    check(statuses.count(200) == ALLOWED, "%d requests passed a limit of %d" % (statuses.count(200), ALLOWED))
    check(statuses.count(429) == len(statuses) - ALLOWED, "the others: %s" % sorted(set(statuses)))


locks()
counted()
django_cache()
flask_limits()
