#!/usr/bin/python3
"""End-to-end tests of Debian's Python libraries that build on Redis.

    debian.py [--only NAME] PORT [PORT...]      all ports serve the same keys

Prints a line for each library: its name, a tab, and `ok` or what went wrong, in one line.
"""

import asyncio
import contextlib
import http.server
import json
import logging
import os
import sys
import threading
import time
import traceback

import beaker.cache
import beaker.session
import cachelib
import channels_redis.core
import channels_redis.pubsub
import django
import dogpile.cache
import flask
import flask_caching
import flask_limiter
import flask_limiter.util
import flask_session
import portalocker
import portalocker.redis
import redis
import requests_cache
import rq
import socketio
import tooz.coordination
from celery import Celery, chord
from celery.contrib.testing.worker import start_worker
from django.conf import settings

WORDS = sys.argv[1:]
ONLY = WORDS[1] if WORDS[0] == "--only" else None
PORTS = [int(port) for port in WORDS[2 if ONLY else 0:]]
LIMIT_S = 100
WORKERS, ROUNDS, KEYS, COUNT = 6, 5, 100, 100


class Failure(Exception):
    pass


def check(condition, what):
    if not condition:
        raise Failure(what)


def until(what, ready):
    deadline = time.monotonic() + LIMIT_S / 2
    while not ready():
        check(time.monotonic() < deadline, "not in time: " + what)
        time.sleep(0.005)


def port(number):
    return PORTS[number % len(PORTS)]


def client(number):
    return redis.Redis(port=port(number))


def url(number):
    return "redis://127.0.0.1:%d/0" % port(number)


def counted(name, lock):
    """Threads increment a counter by GET and SET under the lock. No increment may be lost."""
    def work(number):
        mine = client(number)
        for _ in range(ROUNDS):
            with lock(number):
                mine.set(name, int(mine.get(name)) + 1)

    client(0).set(name, 0)
    threads = [threading.Thread(target=work, args=(number,)) for number in range(WORKERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check(client(0).get(name) == b"%d" % (WORKERS * ROUNDS), "additions are lost: %s" % client(0).get(name))


def use_portalocker():
    """The lock is held by subscribing to a channel, so it is released as soon as the connection closes."""
    def lock(number):
        return portalocker.RedisLock("portalocker", connection=client(number), thread_sleep_time=0.01, timeout=0.2, check_interval=0.01,
                                     unavailable_timeout=LIMIT_S)

    first = lock(0).acquire(timeout=LIMIT_S)  # it retries if it counts the subscribers before its own SUBSCRIBE is done
    try:
        lock(1).acquire(fail_when_locked=True)
        check(False, "a lock that another has was taken")
    except portalocker.AlreadyLocked:
        pass
    first.release()
    second = lock(1)
    until("a lock that was given back is free", lambda: taken(second))
    second.release()


def taken(lock):
    with contextlib.suppress(portalocker.AlreadyLocked):
        return lock.acquire()


def use_dogpile():
    regions = [dogpile.cache.make_region(key_mangler=lambda key: "dogpile:" + key).configure(
        "dogpile.cache.redis", expiration_time=100,
        arguments={"port": port(number), "distributed_lock": True, "thread_local_lock": False, "redis_expiration_time": 200,
                   "lock_timeout": 20, "lock_sleep": 0.005}) for number in (0, 1)]
    for region in regions:
        region.delete_multi(["page:%d" % number for number in range(KEYS)] + ["slow"])
    made = []

    def make():
        made.append(1)
        time.sleep(0.05)
        return {"made": len(made)}

    threads = [threading.Thread(target=regions[number % 2].get_or_create, args=("slow", make)) for number in range(WORKERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    check(len(made) == 1, "a value that one makes while the others wait was made %d times" % len(made))
    regions[0].set_multi({"page:%d" % number: number for number in range(KEYS)})
    check(regions[1].get_multi(["page:%d" % number for number in range(KEYS)]) == list(range(KEYS)), "many values")
    regions[1].delete("page:7")
    check(regions[0].get("page:7") is dogpile.cache.api.NO_VALUE, "a deleted value")


def use_cachelib():
    one, other = [cachelib.RedisCache(port=port(number), key_prefix="cachelib:") for number in (0, 1)]
    cache_of_flask(one, other)
    check(one.inc("visits", 5) == 5 and other.dec("visits", 2) == 3, "inc and dec")


def cache_of_flask(one, other):
    one.clear()
    check(one.get("a") is None and one.set("a", {"n": 1}, 100) and other.get("a") == {"n": 1}, "a value")
    check(not other.add("a", 2) and other.add("b", [2], 100) and one.get("b") == [2], "add")
    check(other.set_many({"page%d" % number: number for number in range(KEYS)}), "set_many")
    check(one.get_many(*["page%d" % number for number in range(KEYS)]) == list(range(KEYS)), "get_many")
    one.set("short", 1, 1)
    until("a value expires", lambda: other.get("short") is None)
    client(0).set("stranger", "here")
    check(one.clear() and other.get("page1") is None and client(0).get("stranger") == b"here", "clear() of the cache's own keys")


def use_flask_caching():
    made = []
    apps = []
    for number in (0, 1):
        app = flask.Flask("caching")
        cache = flask_caching.Cache(app, config={"CACHE_TYPE": "RedisCache", "CACHE_REDIS_PORT": port(number),
                                                 "CACHE_KEY_PREFIX": "flask:", "CACHE_DEFAULT_TIMEOUT": 100})

        @app.route("/")
        @cache.cached()
        def page():
            made.append(1)
            return str(len(made))

        @cache.memoize()
        def double(value):
            made.append(value)
            return 2 * value

        apps.append((app, cache, double))
    (one, cache, double), (other, _, same) = apps
    cache.clear()
    check(one.test_client().get("/").data == other.test_client().get("/").data == b"1", "a page that another server has made")
    with one.app_context():
        check(double(4) == 8 and double(4) == 8 and made.count(4) == 1, "memoize")
        cache.delete_memoized(double)
        check(double(4) == 8 and made.count(4) == 2, "delete_memoized")


def use_flask_session():
    clients = []
    for number in (0, 1):
        app = flask.Flask("sessions")
        app.config.update(SESSION_TYPE="redis", SESSION_REDIS=client(number), SECRET_KEY="a")
        flask_session.Session(app)

        @app.route("/")
        def count():
            flask.session["visits"] = flask.session.get("visits", 0) + 1
            return str(flask.session["visits"])

        @app.route("/leave")
        def leave():
            flask.session.clear()
            return ""

        clients.append(app.test_client(use_cookies=False))
    cookie = []

    def visit(number, path):
        answer = clients[number % 2].get(path, headers={"Cookie": cookie[0]} if cookie else {})
        cookie[:] = [each.split(";")[0] for each in answer.headers.getlist("Set-Cookie")[:1]] or cookie
        return answer.data.decode()

    visit_both(visit)


def visit_both(visit):
    for count in range(1, 7):
        got = visit(count, "/")
        check(got == str(count), "visit %d is counted as %s" % (count, got))
    visit(0, "/leave")
    check(visit(1, "/") == "1", "the first visit after leaving")


def use_beaker():
    managers = [beaker.cache.CacheManager(cache_regions={"short": {
        "type": "ext:redis", "url": url(number), "expire": 100, "lock_dir": None}}) for number in (0, 1)]
    made = []

    def make():
        made.append(1)
        return {"made": len(made)}

    one, other = [manager.get_cache("pages", type="ext:redis", url=url(number), expire=100) for number, manager in enumerate(managers)]
    one.clear()
    check(one.get("a", createfunc=make) == other.get("a", createfunc=make) == {"made": 1}, "a value that another server has made")
    other.remove_value("a")
    check(one.get("a", createfunc=make) == {"made": 2}, "a value that was removed")
    options = {"type": "ext:redis", "timeout": 100, "save_accessed_time": True}
    first = beaker.session.Session({}, url=url(0), **options)
    first["user"] = "anna"
    first.save()
    again = beaker.session.Session({}, id=first.id, url=url(1), use_cookies=False, **options)
    check(again["user"] == "anna", "a session at another server")


def use_django_sessions():
    from redis_sessions.session import SessionStore
    one = SessionStore()
    one["user"] = "anna"
    one.create()
    one["cart"] = [1, 2]
    one.save()
    other = SessionStore(one.session_key)
    check(other["user"] == "anna" and other["cart"] == [1, 2] and other.exists(one.session_key), "a session")
    other.delete()
    check("user" not in SessionStore(one.session_key), "a session that was deleted")


def use_socketio():
    """Clients of two servers receive the messages of a write-only emitter. The clients are mocks that record the outgoing packets."""
    async def talk():
        heard = [[], []]
        for number, packets in enumerate(heard):
            server = socketio.AsyncServer(client_manager=socketio.AsyncRedisManager(url(number)), async_mode="asgi")

            async def emit(_sid, packet, packets=packets):
                packets.append(packet.data)

            server._send_packet = emit
            server.manager_initialized = True
            server.manager.initialize()
            sid = server.manager.connect("guest%d" % number, "/")
            server.manager.enter_room(sid, "/", "room%d" % number)
        speaker = socketio.AsyncRedisManager(url(0), write_only=True)
        while not all(heard):  # a server gives no signal when its subscription is ready
            await speaker.emit("news", "all", namespace="/")
            await asyncio.sleep(0.01)
        await speaker.emit("news", "one", namespace="/", room="room1")
        for number in range(COUNT):
            await speaker.emit("news", number, namespace="/")
        for packets in heard:
            while packets[-1] != ["news", COUNT - 1]:
                await asyncio.sleep(0.01)
        words = [[what for _, what in packets if what != "all"] for packets in heard]
        check(words == [list(range(COUNT)), ["one"] + list(range(COUNT))], "what guests hear: %s" % words)

    asyncio.run(asyncio.wait_for(talk(), LIMIT_S))


def use_channels_pubsub():
    asyncio.run(channel_layer(lambda number: channels_redis.pubsub.RedisPubSubChannelLayer(hosts=[url(number)])))


def use_channels_core():
    async def talk():
        one, other = [channels_redis.core.RedisChannelLayer(hosts=[url(number)]) for number in (0, 1)]
        name = await one.new_channel()
        await one.group_add("hall", name)
        await other.group_send("hall", {"type": "news"})
        check((await asyncio.wait_for(one.receive(name), LIMIT_S))["type"] == "news", "a message to a group")

    asyncio.run(talk())


async def channel_layer(make):
    """Each of two servers receives the group's messages, once and in order."""
    layers = [make(0), make(1)]
    names = [await layer.new_channel() for layer in layers]
    for layer, name in zip(layers, names):
        await layer.group_add("kitchen", name)
    # A layer does not wait for the reply to its SUBSCRIBE, so it may miss the first messages published at another node.
    for layer, name in zip(layers, names):
        hears = asyncio.create_task(layer.receive(name))
        while not hears.done():
            await layers[0].group_send("kitchen", {"type": "anyone"})
            await asyncio.sleep(0.01)
    for number in range(COUNT):
        await layers[number % 2].group_send("kitchen", {"type": "news", "n": number})
    for layer, name in zip(layers, names):
        got = []
        while len(got) < COUNT:
            message = await asyncio.wait_for(layer.receive(name), LIMIT_S)
            got += [message["n"]] if message["type"] == "news" else []
        for half in (0, 1):
            check([n for n in got if n % 2 == half] == list(range(half, COUNT, 2)), "messages of a group: %s" % got)
    await layers[0].send(names[1], {"type": "whisper"})
    check((await asyncio.wait_for(layers[1].receive(names[1]), LIMIT_S))["type"] == "whisper", "a message to one")
    await layers[0].group_discard("kitchen", names[0])
    await layers[1].group_send("kitchen", {"type": "late"})
    check((await asyncio.wait_for(layers[1].receive(names[1]), LIMIT_S))["type"] == "late", "a message after one has left")
    try:
        await asyncio.wait_for(layers[0].receive(names[0]), 0.1)
        check(False, "one who has left hears the group")
    except asyncio.TimeoutError:
        pass
    for layer in layers:
        await layer.flush()


def coordinators():
    both = [tooz.coordination.get_coordinator(url(number), b"member%d" % number) for number in (0, 1)]
    for each in both:
        each.start(start_heart=False)
    return both


def use_tooz_locks():
    one, other = coordinators()
    lock, same = one.get_lock(b"tooz"), other.get_lock(b"tooz")
    check(lock.acquire(blocking=False) and not same.acquire(blocking=False), "a lock that another has")
    check(lock.heartbeat() and lock.release() and same.acquire(blocking=False) and same.release(), "a lock that was given back")
    both = (one, other)
    counted("tooz:sum", lambda number: both[number % 2].get_lock(b"sum"))


def use_tooz_groups():
    one, other = coordinators()
    with contextlib.suppress(tooz.coordination.GroupAlreadyExist):
        one.create_group(b"group").get()
    one.join_group(b"group").get()
    check(other.get_members(b"group").get() == {b"member0"}, "members of a group")


def use_celery_results():
    """Celery's result backend, which notifies waiting clients by pub/sub."""
    one, other = [Celery("app", broker="memory://", backend=url(number)) for number in (0, 1)]
    ids = ["task-%d" % number for number in range(20)]
    results = [other.AsyncResult(each) for each in ids]
    for each in results:
        other.backend.result_consumer.consume_from(each.id) if other.backend.result_consumer._pubsub else other.backend.result_consumer.start(each.id)
    for number, each in enumerate(ids):
        one.backend.store_result(each, {"n": number}, "SUCCESS")
    check([each.get(timeout=LIMIT_S)["n"] for each in results] == list(range(20)), "results")
    results[0].forget()
    check(one.backend.get_state(ids[0]) == "PENDING", "a result that is forgotten")
    check(client(0).ttl("celery-task-meta-task-1") > 0, "a result's time to live")


def use_celery():
    app = Celery("app", broker=url(0), backend=url(1))

    @app.task(name="add")
    def add(x, y):
        return x + y

    @app.task(name="total")
    def total(numbers):
        return sum(numbers)

    with start_worker(app, perform_ping_check=False, shutdown_timeout=LIMIT_S):
        check(add.delay(1, 2).get(LIMIT_S) == 3, "a task's result")
        check(add.apply_async((2, 3), countdown=0.1, priority=5).get(LIMIT_S) == 5, "a task for later")
        check(chord(add.s(n, n) for n in range(10))(total.s()).get(LIMIT_S) == 90, "a task that waits for ten others")


def use_rq():
    queue = rq.Queue("rq", connection=client(0))
    job = queue.enqueue(len, [1, 2])
    dependent = queue.enqueue(len, [1, 2, 3], depends_on=job)
    failing = queue.enqueue(len, 7, retry=rq.Retry(max=1))
    rq.SimpleWorker([queue], connection=client(1)).work(burst=True)
    check((job.result, dependent.result) == (2, 3), "results of jobs")
    check(queue.failed_job_registry.get_job_ids() == [failing.id] and "TypeError" in failing.latest_result().exc_string, "a failed job")


def limits_of_flask(strategy):
    """Sends two requests against a limit of one."""
    app = flask.Flask("limits " + strategy)
    app.testing = True  # raise exceptions instead of serving error pages
    limiter = flask_limiter.Limiter(flask_limiter.util.get_remote_address, app=app, storage_uri=url(0), strategy=strategy,
                                    default_limits=["1 per hour"], key_prefix=strategy)
    app.add_url_rule("/", "page", lambda: "ok")
    page = app.test_client()
    check([page.get("/").status_code for _ in range(2)] == [200, 429], "a limit of one request")
    return limiter, page


def use_moving_windows():
    limits_of_flask("moving-window")


def use_reset():
    limiter, page = limits_of_flask("fixed-window")
    limiter.reset()
    check(page.get("/").status_code == 200, "a limit that was reset")


def use_requests_cache():
    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"page")

    site = http.server.HTTPServer(("127.0.0.1", 0), Page)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    address = "http://127.0.0.1:%d/" % site.server_port
    one, other = [requests_cache.CachedSession(backend=requests_cache.RedisCache("requests", connection=client(n))) for n in (0, 1)]
    one.trust_env = other.trust_env = False  # no proxy
    check(not one.get(address).from_cache, "a page that is new")
    again = other.get(address)
    check(again.from_cache and again.text == "page", "a page that another server has fetched")
    other.cache.clear()
    check(not one.get(address).from_cache, "a page after clear()")


USES = {
    "portalocker": use_portalocker,
    "dogpile.cache": use_dogpile,
    "cachelib": use_cachelib,
    "Flask-Caching": use_flask_caching,
    "Flask-Session": use_flask_session,
    "Beaker": use_beaker,
    "django-redis-sessions": use_django_sessions,
    "python-socketio": use_socketio,
    "channels_redis: pubsub layer": use_channels_pubsub,
    "channels_redis: core layer": use_channels_core,
    "tooz: locks": use_tooz_locks,
    "tooz: groups": use_tooz_groups,
    "Celery: results": use_celery_results,
    "Celery: tasks": use_celery,
    "RQ": use_rq,
    "requests-cache": use_requests_cache,
    "Flask-Limiter: moving windows": use_moving_windows,
    "Flask-Limiter: reset()": use_reset,
}


def main():
    settings.configure(SESSION_REDIS={"host": "127.0.0.1", "port": port(0), "db": 0, "prefix": "django"}, SECRET_KEY="a")
    django.setup()
    logging.disable()  # RQ would log to stdout
    for name, use in USES.items():
        if ONLY in (None, name):
            try:
                use()
                result = "ok"
            except Exception as error:  # whatever a library throws is its result
                result = "%s: %s (%s)" % (type(error).__name__, error, " < ".join("%s:%d" % (os.path.basename(at.filename), at.lineno) for at in reversed(traceback.extract_tb(error.__traceback__)[-4:])))
            print("%s\t%s" % (name, json.dumps(result)[1:-1]), flush=True)
    os._exit(0)  # some libraries leave threads running


main()
