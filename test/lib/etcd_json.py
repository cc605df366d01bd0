"""A client of etcd's JSON gateway, over one HTTP/1 connection."""

import base64
import http.client
import json

from report import WAIT_S, check_equal


def dumps(message):
    """Bytes inside a message become base64."""
    return json.dumps(message, default=lambda data: base64.b64encode(data).decode()).encode()


class Gateway(http.client.HTTPConnection):
    def __init__(self, port, **headers):
        super().__init__("127.0.0.1", port, timeout=WAIT_S)
        self.headers = headers

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()

    def begin(self, path, body=None, **headers):
        """Sends a GET if there is no body. A relative path is below /v3/."""
        self.request("GET" if body is None else "POST", path if path[0] == "/" else "/v3/" + path,
                     dumps(body) if isinstance(body, dict) else body, {**self.headers, **headers})
        return self

    def ask(self, path, body=None, **headers):
        response = self.begin(path, body, **headers).getresponse()
        return response.status, json.load(response)

    def call(self, path, body=None, **headers):
        status, reply = self.ask(path, body, **headers)
        check_equal(status, 200, "the status of %s, with %.200s" % (path, reply))
        return reply

    def stream(self, path, body):
        """Returns an iterator over the messages of the response."""
        return map(json.loads, self.begin(path, body).getresponse())


def code_of(answer):
    """Returns the HTTP status and the gRPC code."""
    status, reply = answer
    return status, reply["code"] if "code" in reply else reply.get("error", {}).get("grpc_code", 0)


# Requests, with the HTTP status and the gRPC code that etcd answers them with. etcd_diff checks that it does.
ODD_REQUESTS = [
    *(("kv/range", body, (400, 3)) for body in (
        b"", b"{", b"[]", b"key=k", b'{"key":"aw==",}', b'{"key":"\xff"}', b'{"key":"a"}', b'{"key":"!!!!"}', b'{"key":5}',
        b'{"key":"aw==","limit":"x"}', b'{"key":"aw==","limit":1.5}', b'{"key":"aw==","limit":"9223372036854775808"}',
        b'{"key":"aw==","keys_only":1}', b'{"key":"aw==","sort_order":"UP"}', b'{"key":' + b"[" * 20000 + b"]" * 20000 + b"}")),
    *(("kv/range", body, (200, 0)) for body in (
        b' {"key":"aw==","unknown":[{}],"limit":null} ', b'{"key":"aw\\n==","rangeEnd":"AA==","limit":"1","sortOrder":"DESCEND"}')),
    ("kv/txn", b'{"success":{}}', (400, 3)),
    ("kv/txn", b'{"success":[5]}', (400, 3)),
    ("kv/txn", {"success": [{}] * 30000}, (400, 3)),
    ("kv/txn", b'{"success":[{"request_txn":' * 200 + b"{}" + b"}]}" * 200, (400, 3)),
    ("kv/put", {"key": b"k", "value": bytes(1600 << 10)}, (400, 3)),
    ("kv/put", {"key": b"k", "value": bytes(3 << 20)}, (429, 8)),
    ("kv/lease/revoke", {"ID": 404}, (404, 5)),
    ("/v3beta/lease/leases", b"", (200, 0)),
    ("watch", b"{", (500, 2)),
    ("auth/authenticate", {"name": "nobody", "password": "x"}, (412, 9)),
]
