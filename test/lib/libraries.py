"""The list of third-party Redis libraries and the programs that test them. Also generates docs/reference/libraries.md."""

import collections
import json
import os
import re
import subprocess

import names
from programs import CLIENTS

DOC = os.path.join(names.ROOT, "docs", "reference", "libraries.md")
OWN = "libraries"  # the folder of test/client with a program for each kind of library

# `name` is "library" or "library: part". `program` is the test program below test/client. `package` is the Debian package, or empty for
# a library from npm.
Library = collections.namedtuple("Library", "name kind program package", defaults=("",))

LOCKS, LIMITS, CACHES, SESSIONS = "locks", "limits", "caches", "sessions"
MESSAGES, JOBS, FLAGS = "messages", "jobs", "feature flags"

LIBRARIES = [
    Library("redlock", LOCKS, "library_locks.mjs"),
    Library("redis-semaphore: Mutex", LOCKS, "library_locks.mjs"),
    Library("redis-semaphore: Semaphore", LOCKS, "libraries/locks.mjs"),
    Library("@sesamecare-oss/redlock", LOCKS, "libraries/locks.mjs"),
    Library("@microfleet/ioredis-lock", LOCKS, "libraries/locks.mjs"),
    Library("@verrou/core", LOCKS, "libraries/locks.mjs"),
    Library("node-redis-warlock", LOCKS, "libraries/locks.mjs"),
    Library("redis-lock", LOCKS, "libraries/locks.mjs"),
    Library("simple-redis-mutex", LOCKS, "libraries/locks.mjs"),
    Library("rate-limiter-flexible", LIMITS, "library_limits.mjs"),
    Library("rate-limit-redis", LIMITS, "library_limits.mjs"),
    Library("@fastify/rate-limit", LIMITS, "libraries/limits.mjs"),
    Library("redis-gcra", LIMITS, "libraries/limits.mjs"),
    Library("async-ratelimiter", LIMITS, "libraries/limits.mjs"),
    Library("bottleneck", LIMITS, "libraries/limits.mjs"),
    Library("@keyv/redis", CACHES, "libraries/caches.mjs"),
    Library("cache-manager", CACHES, "libraries/caches.mjs"),
    Library("@hapi/catbox-redis", CACHES, "libraries/caches.mjs"),
    Library("bentocache", CACHES, "libraries/caches.mjs"),
    Library("unstorage", CACHES, "libraries/caches.mjs"),
    Library("layered-loader", CACHES, "libraries/caches.mjs"),
    Library("async-cache-dedupe", CACHES, "libraries/caches.mjs"),
    Library("connect-redis", SESSIONS, "library_sessions.mjs"),
    Library("koa-redis", SESSIONS, "libraries/sessions.mjs"),
    Library("@socket.io/redis-adapter", MESSAGES, "library_messages.mjs"),
    Library("@socket.io/redis-emitter", MESSAGES, "libraries/messages.mjs"),
    Library("graphql-redis-subscriptions", MESSAGES, "library_messages.mjs"),
    Library("mqemitter-redis", MESSAGES, "libraries/messages.mjs"),
    Library("node-redis-pubsub", MESSAGES, "libraries/messages.mjs"),
    Library("sharedb-redis-pubsub", MESSAGES, "libraries/messages.mjs"),
    Library("@graphql-yoga/redis-event-target", MESSAGES, "libraries/messages.mjs"),
    Library("@boringnode/bus", MESSAGES, "libraries/messages.mjs"),
    Library("moleculer", MESSAGES, "libraries/messages.mjs"),
    Library("bullmq", JOBS, "libraries/jobs.mjs"),
    Library("bull", JOBS, "libraries/jobs.mjs"),
    Library("redis-py's Lock", LOCKS, "library_python.py", package="python3-redis"),
    Library("django-redis", CACHES, "library_python.py", package="python3-django-redis"),
    Library("Flask-Limiter: fixed windows", LIMITS, "library_python.py", package="python3-flask-limiter"),
    Library("Flask-Limiter: moving windows", LIMITS, "libraries/debian.py", package="python3-flask-limiter"),
    Library("Flask-Limiter: reset()", LIMITS, "libraries/debian.py", package="python3-flask-limiter"),
    Library("Laravel: locks, cache and funnel()", CACHES, "library_laravel.php", package="php-illuminate-redis"),
    Library("Laravel: cache tags", CACHES, "libraries/debian.php", package="php-illuminate-redis"),
    Library("Laravel: throttle()", CACHES, "libraries/debian.php", package="php-illuminate-redis"),
    Library("portalocker", LOCKS, "libraries/debian.py", package="python3-portalocker"),
    Library("dogpile.cache", CACHES, "libraries/debian.py", package="python3-dogpile.cache"),
    Library("cachelib", CACHES, "libraries/debian.py", package="python3-cachelib"),
    Library("Flask-Caching", CACHES, "libraries/debian.py", package="python3-flask-caching"),
    Library("Flask-Session", SESSIONS, "libraries/debian.py", package="python3-flask-session"),
    Library("Beaker", CACHES, "libraries/debian.py", package="python3-beaker"),
    Library("django-redis-sessions", SESSIONS, "libraries/debian.py", package="python3-django-redis-sessions"),
    Library("python-socketio", MESSAGES, "libraries/debian.py", package="python3-socketio"),
    Library("channels_redis: pubsub layer", MESSAGES, "libraries/debian.py", package="python3-channels-redis"),
    Library("channels_redis: core layer", MESSAGES, "libraries/debian.py", package="python3-channels-redis"),
    Library("tooz: locks", LOCKS, "libraries/debian.py", package="python3-tooz"),
    Library("tooz: groups", LOCKS, "libraries/debian.py", package="python3-tooz"),
    Library("Celery: results", JOBS, "libraries/debian.py", package="python3-celery"),
    Library("Celery: tasks", JOBS, "libraries/debian.py", package="python3-celery"),
    Library("RQ", JOBS, "libraries/debian.py", package="python3-rq"),
    Library("requests-cache", CACHES, "libraries/debian.py", package="python3-requests-cache"),
    Library("php-malkusch-lock", LOCKS, "libraries/debian.php", package="php-malkusch-lock"),
    Library("Symfony Cache: RedisAdapter", CACHES, "libraries/debian.php", package="php-symfony-cache"),
    Library("Symfony Cache: RedisTagAwareAdapter", CACHES, "libraries/debian.php", package="php-symfony-cache"),
    Library("Symfony RateLimiter", LIMITS, "libraries/debian.php", package="php-symfony-rate-limiter"),
    Library("Symfony Lock", LOCKS, "libraries/debian.php", package="php-symfony-lock"),
    Library("phpredis' sessions", SESSIONS, "libraries/debian.php", package="php-redis"),
    Library("redis-activesupport", CACHES, "libraries/debian.rb", package="ruby-redis-activesupport"),
    Library("Rails' RedisCacheStore", CACHES, "libraries/debian.rb", package="ruby-activesupport"),
    Library("redis-rack", SESSIONS, "libraries/debian.rb", package="ruby-redis-rack"),
    Library("rack-attack", LIMITS, "libraries/debian.rb", package="ruby-rack-attack"),
    Library("rollout", FLAGS, "libraries/debian.rb", package="ruby-rollout"),
    Library("Moneta", CACHES, "libraries/debian.rb", package="ruby-moneta"),
    Library("Sidekiq", JOBS, "libraries/debian.rb", package="ruby-sidekiq"),
    Library("CHI", CACHES, "libraries/debian.pl", package="libchi-driver-redis-perl"),
]

ALSO_NEEDED = {
    "library_laravel.php": ["php-illuminate-cache", "php-redis"],
    "libraries/debian.php": ["php-illuminate-cache", "php-predis"],
}

HEAD = """# Libraries on top of Redis

These %d libraries run unchanged on a single node and on a cluster of three nodes. Many of the npm libraries are also tested with
cluster clients. [Queues](../develop/queues.md) has the settings for job queues. Each is listed with the version tested.

| Purpose | From npm | From Debian |
|---|---|---|
"""


def programs():
    """Returns {program: its libraries} for the programs that print a result per library."""
    found = collections.defaultdict(list)
    for library in LIBRARIES:
        if os.path.dirname(library.program) == OWN:
            found[library.program].append(library)
    return found


def packages(program):
    """Debian's packages that a program of test/client needs."""
    return [library.package for library in LIBRARIES if library.program == program and library.package] + ALSO_NEEDED.get(program, [])


def version(library):
    if library.package:
        found = subprocess.run(["dpkg-query", "-W", "-f", "${Version}", library.package], capture_output=True, text=True)
        return re.sub(r"^\d+:|[-+~].*", "", found.stdout)
    folder = os.path.dirname(os.path.join(CLIENTS, library.program))
    with open(os.path.join(folder, "package-lock.json")) as lock:
        return json.load(lock)["packages"]["node_modules/" + whole(library)]["version"]


def whole(library):
    return library.name.split(": ")[0]


def listed(libraries):
    versions = {whole(library): version(library) for library in libraries}
    return ", ".join("%s %s" % (name, versions[name]) for name in sorted(versions, key=str.lower))


def document():
    """Returns the text of docs/reference/libraries.md: a row per purpose."""
    firsts = {whole(library): library for library in reversed(LIBRARIES)}.values()
    text = HEAD % len(firsts)
    for kind in sorted({library.kind for library in firsts}):
        row = [library for library in firsts if library.kind == kind]
        text += "| %s | %s | %s |\n" % (kind, listed(each for each in row if not each.package), listed(each for each in row if each.package))
    return text


def without_debian(text):
    """Returns the page without the versions of Debian's packages, which vary by machine."""
    return re.sub(r"(?m) [\d.]*(?=(,[^|\n]*)? \|$)", "", text)
