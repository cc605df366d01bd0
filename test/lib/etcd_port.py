"""Servers with the etcd port, and a raw client of it: HTTP/2 frames and protobuf fields, so that a test can send what no library would.

A message is a list of (field number, value) pairs, where a value is a number, bytes or a message. src/storage/etcd/schema.proto has the numbers.
"""

import collections
import contextlib
import ctypes
import socket
import struct
import urllib.parse

import program
from cluster import FEW, Cluster
from report import WAIT_S, Failure, check, check_equal
from server import Server, free_port

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8
END_STREAM, END_HEADERS, ACK = 1, 4, 1
FIRST_WINDOW, FRAME_BYTES, WIDE = 65535, 16384, 1 << 30


def port_flags(port, address="127.0.0.1"):
    return ["--etcd-address", "%s:%d" % (address, port)]


def init_store(server):
    return program.Client(server)("etcd", "init")


def standalone(*extra, init=True, fsync="always", address="127.0.0.1"):
    port = free_port()
    server = Server(fsync, [*port_flags(port, address), "--partitions", str(FEW), *extra], redis=False)
    server.etcd_port = port
    if init:
        init_store(server).expect()
    return server


class EtcdCluster(Cluster):
    """Each node has an `etcd_port`."""

    def __init__(self, extra=(), init=True, address="127.0.0.1", **options):
        self.etcd_address = address
        super().__init__(3, extra=["--partitions", str(FEW), *extra], **options)
        if init:
            self.until("the store", lambda: init_store(self.nodes[0]).code == 0)

    def make(self, extra=()):
        port = free_port()
        node = super().make([*port_flags(port, self.etcd_address), *extra])
        node.etcd_port = port
        return node

    def endpoints(self):
        return ",".join("127.0.0.1:%d" % node.etcd_port for node in self.nodes)

    def leader(self):
        """The index of the node that leads the store."""
        found = []

        def known():
            for i in self.alive():
                with Client(self.nodes[i]) as client:
                    status = client.call("Maintenance/Status")
                    found[:] = [i] if status[4] == fields(status[1][0])[2] else found
            return found

        self.until("a leader of the store", known)
        return found[0]


# --- protobuf ---

def varint(number):
    number &= (1 << 64) - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message):
    if isinstance(message, bytes):
        return message
    return b"".join(varint(number << 3) + varint(value) if isinstance(value, int) else
                    varint(number << 3 | 2) + varint(len(inner := encode(value))) + inner for number, value in message)


def fields(data):
    """Decodes a message into {field number: list of values}."""
    found, at = collections.defaultdict(list), 0

    def number():
        nonlocal at
        value = shift = 0
        while True:
            value, shift, at = value | (data[at] & 127) << shift, shift + 7, at + 1
            if data[at - 1] < 128:
                return value - (value >> 63 << 64)

    while at < len(data):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        found[tag >> 3].append(value)
    return found


def revision(response):
    return sum(fields(response[1][0])[3])


def prefix(key):
    """Returns the key and range end for a prefix: the first two fields of a Range, a Delete or a WatchCreate."""
    return [(1, key), (2, key[:-1] + bytes([key[-1] + 1]))]


def events(response):
    """Returns (key, revision) for each event of a watch response."""
    pairs = [fields(fields(event)[2][0]) for event in response[11]]
    return [(pair[1][0], pair[3][0]) for pair in pairs]


def framed(message):
    data = encode(message)
    return struct.pack(">BI", 0, len(data)) + data


# --- HTTP/2 ---

class Inflater:
    """An HPACK decoder. It uses libnghttp2, which torcd needs anyway."""

    class Pair(ctypes.Structure):
        _fields_ = [("name", ctypes.c_void_p), ("value", ctypes.c_void_p), ("name_len", ctypes.c_size_t), ("value_len", ctypes.c_size_t),
                    ("flags", ctypes.c_uint8)]

    def __init__(self):
        self.library, self.state = ctypes.CDLL("libnghttp2.so.14"), ctypes.c_void_p()
        self.library.nghttp2_hd_inflate_new(ctypes.byref(self.state))

    def inflate(self, block):
        headers, pair, flags = {}, self.Pair(), ctypes.c_int()
        while not flags.value & 1:
            used = self.library.nghttp2_hd_inflate_hd2(self.state, ctypes.byref(pair), ctypes.byref(flags), block,
                                                       ctypes.c_size_t(len(block)), 1)
            check(used >= 0, "malformed headers: %r", block)
            block = block[used:]
            if flags.value & 2:
                headers[ctypes.string_at(pair.name, pair.name_len).decode()] = ctypes.string_at(pair.value, pair.value_len).decode()
        self.library.nghttp2_hd_inflate_end_headers(self.state)
        return headers


def literal(text):
    data = text.encode()
    return (bytes([len(data)]) if len(data) < 127 else b"\x7f" + varint(len(data) - 127)) + data


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


class Refused(Failure):
    """A call has ended with an error."""


class Stream:
    def __init__(self, client, number):
        self.client, self.id = client, number
        self.window, self.data, self.headers, self.over = FIRST_WINDOW, bytearray(), {}, False

    def send_some(self, data, end=False):
        """Sends one frame with as much data as the flow-control windows allow. Returns the rest."""
        size = max(0, min(len(data), self.window, self.client.window, FRAME_BYTES))
        self.window -= size
        self.client.window -= size
        if size or not data:
            self.client.send(frame(DATA, END_STREAM if end and size == len(data) else 0, self.id, data[:size]))
        return data[size:]

    def send(self, message, end=False):
        data = memoryview(framed(message))
        while (data := self.send_some(data, end)) and not self.over:
            if min(self.window, self.client.window) <= 0:
                self.client.read()
        return self

    def receive(self):
        """The next message's fields."""
        while len(self.data) < 5 or len(self.data) < 5 + (size := struct.unpack(">I", self.data[1:5])[0]):
            if self.over:
                raise Refused("%d %s" % self.status())
            self.client.read()
        message = bytes(self.data[5:5 + size])
        del self.data[:5 + size]
        return fields(message)

    def status(self):
        while not self.over:
            self.client.read()
        return int(self.headers.get("grpc-status", -1)), urllib.parse.unquote(self.headers.get("grpc-message", ""))

    def allow(self, size):
        self.client.send(frame(WINDOW, 0, self.id, struct.pack(">I", size)))

    def events(self, count):
        found = []
        while len(found) < count:
            found += events(self.receive())
        return found


class Client:
    """An HTTP/2 connection. The server may send `window` bytes per stream until Stream.allow() grants more. `tls` is an SSLContext."""

    def __init__(self, server, window=WIDE, tls=None, host="127.0.0.1", **metadata):
        self.socket = socket.create_connection((host, server.etcd_port), timeout=WAIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        self.file, self.inflater, self.metadata = self.socket.makefile("rb"), Inflater(), metadata
        self.streams, self.next_id, self.window, self.goaway, self.pongs = {}, 1, FIRST_WINDOW, None, 0
        self.send(PREFACE + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window)) + frame(WINDOW, 0, 0, struct.pack(">I", WIDE)))
        while self.window == FIRST_WINDOW:
            self.read()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.file.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def read(self):
        """Reads and handles one frame."""
        head = self.file.read(9)
        if len(head) < 9:
            raise ConnectionError("the server has closed the connection")
        kind, flags, number = struct.unpack(">BBI", head[3:])
        payload = self.file.read(int.from_bytes(head[:3], "big"))
        stream = self.streams.get(number, Stream(self, number))
        if kind == DATA:
            stream.data += payload
        elif kind == HEADERS:
            stream.headers.update(self.inflater.inflate(payload))
        elif kind == WINDOW:
            (stream if number else self).window += struct.unpack(">I", payload)[0]
        elif kind == SETTINGS and not flags & ACK:
            self.send(frame(SETTINGS, ACK, 0))
        elif kind == GOAWAY:
            self.goaway = struct.unpack(">I", payload[4:8])[0]
        self.pongs += kind == PING
        stream.over |= kind == RESET or (kind in (DATA, HEADERS) and bool(flags & END_STREAM))

    def read_to_close(self):
        with contextlib.suppress(ConnectionError):
            while True:
                self.read()

    def ping(self):
        """Waits until the server has read everything sent so far."""
        before = self.pongs
        self.send(frame(PING, 0, 0, bytes(8)))
        while self.pongs == before:
            self.read()

    def headers(self, method, **more):
        """The frame that opens the next stream."""
        path = method if method.startswith("/") else "/etcdserverpb." + method
        pairs = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost", "content-type": "application/grpc",
                 **self.metadata, **more}
        self.next_id += 2
        return frame(HEADERS, END_HEADERS, self.next_id - 2, b"".join(b"\0" + literal(k) + literal(v) for k, v in pairs.items()))

    def open(self, method, **more):
        stream = self.streams[self.next_id] = Stream(self, self.next_id)
        self.send(self.headers(method, **more))
        return stream

    def call(self, method, message=(), **more):
        stream = self.open(method, **more).send(message, end=True)
        response = stream.receive()
        check_equal(stream.status(), (0, ""), "the status of " + method)
        del self.streams[stream.id]
        return response

    def status(self, method, message=(), **more):
        return self.open(method, **more).send(message, end=True).status()

    def put(self, key, value=b""):
        return revision(self.call("KV/Put", [(1, key), (2, value)]))

    def watch(self, create, **more):
        """Opens a Watch stream, and returns it once its watcher has been created."""
        stream = self.open("Watch/Watch", **more).send([(1, create)])
        created = stream.receive()
        check(created[3] == [1] and not created[4], "the watcher was not created: %s", dict(created))
        return stream
