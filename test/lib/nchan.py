"""Debian's nginx with Nchan, as one process on loopback. It has one channel, which is stored at the given server."""

import contextlib
import http.client
import json
import os

from daemon import LOG_BYTES, Daemon
from programs import need_packages
from report import WAIT_S, check
from server import free_port, remove_dir

CONFIG = """
load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
daemon off;
master_process off;
pid nginx.pid;
error_log stderr notice;
events { }
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    upstream store {
        nchan_redis_server redis://%(server)s;
        nchan_redis_accurate_subscriber_count on;
    }
    server {
        listen 127.0.0.1:%(port)d;
        location = /pub { nchan_publisher; nchan_channel_id room; nchan_redis_pass store; }
        location = /sub { nchan_subscriber eventsource; nchan_channel_id room; nchan_redis_pass store; }
    }
}
"""


class Nchan(Daemon):
    def __init__(self, server):
        """`server`: (host, port)."""
        need_packages("nginx", "libnginx-mod-nchan")
        super().__init__("/usr/sbin/nginx", "-e", "stderr", "-c", "nginx.conf")
        self.words += ("-p", self.folder)
        self.port = free_port()
        with open(os.path.join(self.folder, "nginx.conf"), "w") as file:
            file.write(CONFIG % {"port": self.port, "server": "%s:%d" % server})

    def __enter__(self):
        try:
            self.start(self._answers)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc):
        self.kill()
        remove_dir(self.folder)

    def log_text(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()[-LOG_BYTES:]

    @contextlib.contextmanager
    def _request(self, method, path, accept="text/json", body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)) as conn:
            conn.request(method, path, body, {"Accept": accept})
            yield conn.getresponse()

    def _answers(self):
        with contextlib.suppress(OSError), self._request("GET", "/pub") as response:
            return response.status in (200, 404)
        return False

    def _count(self, method, body=None):
        with self._request(method, "/pub", body=body) as response:
            if method == "GET" and response.status == 404:  # the channel does not exist yet
                return 0
            check(response.status < 300, "Nchan answers %d:\n%s", response.status, self.log_text())
            return json.load(response)["subscribers"]

    def subscribers(self):
        return self._count("GET")

    def publish(self, text):
        """Returns the number of subscribers."""
        return self._count("POST", text)

    @contextlib.contextmanager
    def subscriber(self):
        """Yields a function that returns the next message."""
        with self._request("GET", "/sub", "text/event-stream") as response:
            check(response.status == 200, "Nchan answers %d:\n%s", response.status, self.log_text())
            yield lambda: next(line[6:].strip().decode() for line in response if line.startswith(b"data: "))
