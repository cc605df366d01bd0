"""A TCP listener on loopback, or a Unix socket, for mock servers."""

import contextlib
import socket
import threading


class Listener:
    """Calls serve(connection) for each connection, on a thread of its own, and closes the connection afterwards.

    Leaving the `with` ends the thread that accepts before the socket is closed. Closing alone would leave that thread in
    accept(). The kernel restarts the call after a signal, by descriptor number, and the number may be another test's
    listener by then."""

    def __init__(self, serve, port=0, path=None):
        self._serve_one = serve
        self._socket = socket.create_server(path or ("127.0.0.1", port), family=socket.AF_UNIX if path else socket.AF_INET, backlog=64)
        self.port = None if path else self._socket.getsockname()[1]
        self.closed = threading.Event()
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.closed.set()
        self._socket.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._socket.close()

    def _accept(self):
        while not self.closed.is_set():
            with contextlib.suppress(OSError):
                threading.Thread(target=self._run, args=(self._socket.accept()[0],), daemon=True).start()

    def _run(self, connection):
        with connection, contextlib.suppress(OSError):  # a client may hang up at any time
            self._serve_one(connection)
