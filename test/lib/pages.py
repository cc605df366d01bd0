"""Fetches a server's HTTP pages."""

import base64
import http.client
import re

from report import WAIT_S, wait_for

FLAGS = ["--http-address", "127.0.0.1", "--http-port", "0"]  # the system chooses a port, which port_of() returns


def port_of(server):
    """Returns the HTTP port that the server logged last, or None if it has logged none."""
    found = re.findall(r" http port=(\d+)", server.log_text())
    return int(found[-1]) if found else None


def wait_port(server):
    """Like port_of(), but waits for the log line. A separate thread writes the log, so clients may be served before it appears."""
    wait_for("the port of HTTP in the log", lambda: port_of(server) or not server.alive())
    return port_of(server)


def fetch(server, path, host="127.0.0.1", port=None, named=None, timeout_s=WAIT_S, secure=None, login=None, source=None, headers=()):
    """Returns (status, body as text). `named` is the Host header, `secure` an SSLContext for HTTPS, `login` is user:password, and
    `source` is the client's address."""
    port = port or wait_port(server)
    headers = dict(headers, Host=named) if named else dict(headers)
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
