"""Local S3 servers: npm's s3rver, and a small mock with fault injection.

torc's environment must always name a local server, also for STS: without AWS_ENDPOINT_URL, torc would contact Amazon.
"""

import base64
import ctypes
import hashlib
import hmac
import http.server
import os
import ssl
import subprocess
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

from program import clean_env
from programs import CLIENTS, node_directory
from report import WAIT_S, Skip, check, wait_for
from server import free_port, temp_dir

KEY_ID, SECRET = "S3RVER", "S3RVER"  # s3rver's built-in credentials
BUCKET = "backups"
AGENT_PATH = "/v1/credentials"
FOREIGN = ("AWS_", "http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "no_proxy", "NO_PROXY")


def botocore_signer(key_id, secret, region):
    """Returns botocore's signer and its request class."""
    try:
        from botocore.auth import S3SigV4Auth
        from botocore.awsrequest import AWSRequest
        from botocore.credentials import Credentials
    except ImportError as error:
        raise Skip("not installed: python3-botocore") from error
    return S3SigV4Auth(Credentials(key_id, secret), "s3", region), AWSRequest


def signed_by_botocore(method, path, headers, region):
    """Returns a request's signature. `headers` holds only the signed headers."""
    auth, request_class = botocore_signer(KEY_ID, SECRET, region)
    request = request_class(method, "http://" + headers["host"] + path, headers=headers)
    request.context["timestamp"] = headers["x-amz-date"]
    return auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)


def signed_here(method, path, headers, region, secret=SECRET):
    """Like signed_by_botocore(), but with only the standard library, for the quick tier. It trusts the request's own encoding of path
    and query."""
    path, _, query = path.partition("?")
    names = sorted(headers)
    pairs = sorted(pair.partition("=") for pair in query.split("&") if pair)
    canonical = [method, path, "&".join("%s=%s" % (name, value) for name, _, value in pairs),
                 *("%s:%s" % (name, headers[name]) for name in names), "", ";".join(names), headers["x-amz-content-sha256"]]
    scope = [headers["x-amz-date"][:8], region, "s3", "aws4_request"]
    text = ["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), hashlib.sha256("\n".join(canonical).encode()).hexdigest()]
    key = ("AWS4" + secret).encode()
    for part in *scope, "\n".join(text):
        key = hmac.digest(key, part.encode(), "sha256")
    return key.hex()


def need_libcurl():
    try:
        ctypes.CDLL("libcurl.so.4")
    except OSError as error:
        raise Skip("not installed: libcurl4") from error


def s3_env(store, **more):
    """Returns an environment that points torc at this store only."""
    env = {name: value for name, value in clean_env().items() if not name.startswith(FOREIGN)}
    return dict(env, **{"AWS_ENDPOINT_URL": store.url, "AWS_ENDPOINT_URL_STS": store.url, "AWS_ACCESS_KEY_ID": KEY_ID,
                        "AWS_SECRET_ACCESS_KEY": SECRET, **getattr(store, "env", {}), **more})


class S3rver:
    """Runs s3rver. It checks the key id, but verifies neither version 4 signatures nor contents."""

    def __init__(self):
        need_libcurl()
        self.port = free_port()
        self.url = "http://127.0.0.1:%d" % self.port
        program = os.path.join(node_directory(os.path.join(CLIENTS, "s3")), "node_modules", "s3rver", "bin", "s3rver.js")
        self.log = open(os.path.join(temp_dir("torc-s3rver"), "log"), "w+b")
        self.process = subprocess.Popen(
            ["node", program, "--directory", temp_dir("torc-s3rver"), "--address", "127.0.0.1", "--port", str(self.port),
             "--no-vhost-buckets", "--configure-bucket", BUCKET], stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def __enter__(self):
        try:
            wait_for("the start of s3rver", lambda: b"listening" in self.said() or self.process.poll() is not None)
            check(self.process.poll() is None, "s3rver does not start: %s", self.said())
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc):
        self.process.kill()
        self.process.wait()

    def said(self):
        return os.pread(self.log.fileno(), 1 << 16, 0)


class Answer:
    """An injected response: a status with an S3 error code or a body, raw bytes, or a hang."""

    def __init__(self, status=None, code=None, more="", raw=None, hang=False, body=None):
        self.status, self.code, self.more, self.raw, self.hang, self.body = status, code, more, raw, hang, body


def empty_page(token):
    return (b"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%d</NextContinuationToken>"
            b"</ListBucketResult>" % token)


class FaultyStore(http.server.ThreadingHTTPServer):
    """An in-memory S3 server. `signed()` computes a request's expected signature. `fault(method, name)` may return an Answer."""

    daemon_threads = True

    def __init__(self, page=1000, fault=None, certificate=None, host="127.0.0.1", signed=signed_by_botocore):
        need_libcurl()
        if signed is signed_by_botocore:
            botocore_signer(KEY_ID, SECRET, "")  # skips the test if botocore is missing
        super().__init__((host, 0), Handler)
        self.signed = signed
        self.objects = {}  # key: (bytes, time)
        self.page, self.fault, self.etags = page, fault or (lambda method, name: None), True
        self.requests, self.wrong = [], []
        self.listed = []  # (prefix, name) of what listings have returned
        self.empty_pages = 0  # number of empty pages at the start of each listing
        self.read = None  # throttles uploads: (bytes per read, seconds between reads)
        self.full = False  # accept only empty objects, like a Garage bucket at its quota
        self.conditions = "obeyed"  # If-None-Match is "obeyed", "ignored", or refused with this Answer
        self.loses_answer = lambda name: False  # true: a PUT is carried out, and then the connection breaks
        self.putting = threading.Lock()
        self.virtual = False  # the bucket is in the host's name, and never in the path
        self.policy = lambda method, headers: None  # may return an Answer to a correctly signed request
        self.sts = lambda form: Answer(404, body=b"")  # the Answer to a POST
        self.agent = lambda token: Answer(404, body=b"")  # the Answer to a request for AGENT_PATH
        self.ending = threading.Event()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = "%s://%s:%d" % ("https" if certificate else "http", host, self.server_address[1])

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *exc):
        self.ending.set()
        self.shutdown()
        self.server_close()
        if exc[0] is None:
            check(not self.wrong, "requests are signed wrongly: %s", self.wrong[:3])

    def handle_error(self, request, client_address):
        pass  # clients hang up when they are refused or have read enough


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *args):
        pass

    def signed_headers(self):
        return {name: self.headers[name] for name in self.headers["Authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")}

    def signature(self):
        region = self.headers["Authorization"].split("/")[2]
        return self.server.signed(self.command, self.path, self.signed_headers(), region)

    def read_body(self):
        left, body = int(self.headers.get("Content-Length") or 0), b""
        if not self.server.read:
            return self.rfile.read(left)
        while len(body) < left:
            time.sleep(self.server.read[1])
            body += self.rfile.read(min(self.server.read[0], left - len(body)))
        return body

    def handle_one(self):
        if self.path == AGENT_PATH:
            return self.fail(self.server.agent(self.headers["Authorization"]))
        body = self.read_body()
        self.path = self.path.removeprefix("http://" + self.headers["Host"])  # requests to a proxy have an absolute URL
        parts = urllib.parse.urlsplit(self.path)
        bucket, _, name = urllib.parse.unquote(parts.path)[1:].partition("/")
        if self.server.virtual:
            if not self.headers["Host"].startswith(BUCKET + "."):
                return self.refuse(403, "SecondLevelDomainForbidden")
            bucket, name = BUCKET, urllib.parse.unquote(parts.path)[1:]
        name = name.lstrip("/")  # MinIO and Garage do this to object names, but not to a listing's prefix
        self.server.requests.append((self.command, name))
        fault = self.server.fault(self.command, name)
        if fault:
            return self.fail(fault)
        if not self.headers["Authorization"].endswith("Signature=" + self.signature()):
            self.server.wrong.append(self.path)
            return self.refuse(403, "SignatureDoesNotMatch")
        if hashlib.sha256(body).hexdigest() != self.headers["x-amz-content-sha256"]:
            return self.refuse(400, "XAmzContentSHA256Mismatch")
        if refusal := self.server.policy(self.command, self.signed_headers()):
            return self.fail(refusal)
        if bucket != BUCKET:
            return self.refuse(404, "NoSuchBucket")
        if not name:
            return self.list(dict(urllib.parse.parse_qsl(parts.query, keep_blank_values=True)))
        if self.command == "PUT":
            if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():  # as default retention requires
                return self.refuse(400, "InvalidRequest")
            if self.server.full and body:
                return self.answer(403, b"<Error><Code>AccessDenied</Code><Message>Bucket size quota is reached</Message></Error>")
            is_conditional = self.signed_headers().get("if-none-match") == "*"
            if is_conditional and isinstance(self.server.conditions, Answer):
                return self.fail(self.server.conditions)
            with self.server.putting:
                if is_conditional and self.server.conditions == "obeyed" and name in self.server.objects:
                    return self.refuse(412, "PreconditionFailed")
                self.server.objects[name] = body, time.time()
            if self.server.loses_answer(name):
                return self.fail(Answer(raw=b""))
            return self.answer(200, b"", etag=hashlib.md5(body).hexdigest() if self.server.etags else "of-kms-1")
        if self.command == "DELETE":
            self.server.objects.pop(name, None)
            return self.answer(204, b"")
        if name not in self.server.objects:
            return self.refuse(404, "NoSuchKey")
        return self.answer(200, self.server.objects[name][0])

    do_GET = do_PUT = do_DELETE = handle_one

    def do_POST(self):
        self.fail(self.server.sts(dict(urllib.parse.parse_qsl(self.read_body().decode()))))

    def list(self, query):
        token = query.get("continuation-token", "0")
        if token.isdigit() and int(token) < self.server.empty_pages:
            return self.answer(200, empty_page(int(token) + 1))
        after = query.get("start-after", "") if token.isdigit() else token[4:]
        names = sorted(name for name in list(self.server.objects) if name.startswith(query["prefix"]) and name > after)
        page = names[:self.server.page]
        self.server.listed += [(query["prefix"], name) for name in page]
        text = "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Name>x</Name>"
        text += "<IsTruncated>%s</IsTruncated>" % str(len(names) > len(page)).lower()
        if len(names) > len(page):
            text += "<NextContinuationToken>+/=&amp;%s</NextContinuationToken>" % escape(page[-1])
        for name in page:
            body, at = self.server.objects[name]
            text += "<Contents><Key>%s</Key><LastModified>%s</LastModified><ETag>&quot;x&quot;</ETag><Size>%d</Size></Contents>" % (
                escape(name), time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(at)), len(body))
        self.answer(200, (text + "</ListBucketResult>").encode())

    def answer(self, status, body, etag=None):
        self.send_response(status)
        if etag:
            self.send_header("ETag", '"%s"' % etag)
        if status != 204:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status, code, more=""):
        self.answer(status, ("<Error><Code>%s</Code><Message>The words of the store.</Message>%s</Error>" % (code, more)).encode())

    def fail(self, fault):
        if fault.hang:
            self.server.ending.wait(WAIT_S)
        elif fault.raw is not None:
            self.wfile.write(fault.raw)
        elif fault.body is not None:
            return self.answer(fault.status, fault.body)
        else:
            return self.refuse(fault.status, fault.code, fault.more)
        self.close_connection = True
        return None
