"""Reading what a server shows over HTTP."""

import base64
import http.client
import re

from report import WAIT_S, wait_for

FLAGS = ["--http-address", "127.0.0.1", "--http-port", "0"]  # the system chooses a port: port_of() tells it


def port_of(server):
    """The one of the last start; None before it listens."""
    found = re.findall(r" http port=(\d+)", server.log_text())
    return int(found[-1]) if found else None


def wait_port(server):
    """The same, once it is there: a thread of its own writes the log, and clients may be answered before."""
    wait_for("the port of HTTP in the log", lambda: port_of(server) or not server.alive())
    return port_of(server)


def fetch(server, path, host="127.0.0.1", port=None, named=None, timeout_s=WAIT_S, secure=None, login=None, source=None):
    """(status, content as text). `named`: what the request calls the host. `secure`: an SSLContext, for HTTPS; `login`:
    user:password; `source`: the address it comes from."""
    port = port or wait_port(server)
    headers = {"Host": named} if named else {}
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    if secure:
        conn = http.client.HTTPSConnection(host, port, timeout=timeout_s, context=secure, source_address=source and (source, 0))
    else:
        conn = http.client.HTTPConnection(host, port, timeout=timeout_s, source_address=source and (source, 0))
    try:
        conn.request("GET", path, headers=headers)
        reply = conn.getresponse()
        return reply.status, reply.read().decode()
    finally:
        conn.close()
