"""Debian's rspamd with only its Bayes classifier and that one's expiry. It has no rules or maps, so it connects only to the given servers."""

import http.client
import json
import os

from daemon import Daemon
from programs import need
from report import check
from server import free_port, remove_dir

CONFIG = """
options {
    filters = "";
    url_tld = "$DBDIR/tlds";
    tempdir = "$DBDIR";
    hs_cache_dir = "$DBDIR";
    disable_hyperscan = true;
    disable_monitoring = true;
    dns { nameserver = ["127.0.0.1:%(no_dns)d"]; }
}
logging { type = "console"; level = "info"; }
actions { reject = 15; }
worker "controller" { bind_socket = "127.0.0.1:%(port)d"; secure_ip = "127.0.0.1"; task_timeout = 60s; }
redis { servers = "round-robin:%(servers)s"; timeout = 60s; }
classifier "bayes" {
    tokenizer { name = "osb"; }
    backend = "redis";
    cache { }
    new_schema = true;
    expire = 86400;
    statfile { symbol = "BAYES_HAM"; spam = false; }
    statfile { symbol = "BAYES_SPAM"; spam = true; }
}
modules { path = "$PLUGINSDIR/bayes_expiry.lua"; }
bayes_expiry { interval = 1; }
"""


class Rspamd(Daemon):
    def __init__(self, servers):
        """`servers`: (host, port) of each node."""
        need("rspamd")
        super().__init__("rspamd", "--no-fork", "--insecure", "--config", "rspamd.conf")
        self.words += tuple("--var=%s=%s" % (name, self.folder) for name in ("DBDIR", "RUNDIR", "LOGDIR", "CONFDIR", "LOCAL_CONFDIR"))
        self.port = free_port()
        with open(os.path.join(self.folder, "tlds"), "w") as file:  # the real list takes seconds to compile
            file.write("example\n")
        with open(os.path.join(self.folder, "rspamd.conf"), "w") as file:
            file.write(CONFIG % {"port": self.port, "no_dns": free_port(), "servers": ",".join("%s:%d" % each for each in servers)})

    def __enter__(self):
        try:
            self.start(self._answers)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc):
        self.process.terminate()  # SIGKILL would leave its workers
        self.process.wait()
        remove_dir(self.folder)

    def _ask(self, path, text=""):
        conn = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        try:
            conn.request("POST", path, "Content-Type: text/plain\r\n\r\n%s\r\n" % text)
            return conn.getresponse().read()
        finally:
            conn.close()

    def _answers(self):
        try:
            return self._ask("/ping").startswith(b"pong")
        except OSError:
            return False

    def learn(self, kind, text):
        reply = self._ask("/learn" + kind, text)
        check(json.loads(reply).get("success"), "rspamd does not learn: %s\n%s", reply, self.log_text())

    def symbols(self, text):
        return json.loads(self._ask("/checkv2", text))["symbols"]

    def log_text(self):
        with open(self.log_path, errors="replace") as log:
            return log.read()
