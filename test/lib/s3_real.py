"""Runs real S3 servers on 127.0.0.1, if their programs are on PATH. Each starts with the empty bucket BUCKET."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import urllib.error
import urllib.parse
import urllib.request

from daemon import Daemon
from programs import need
from report import check
from s3_store import BUCKET, botocore_signer, need_libcurl
from server import free_port, temp_dir

KEY_ID, SECRET = "GK" + "0123456789ab" * 2, "fedcba9876543210" * 4  # in the format that Garage requires
REGION = "home"


class RealStore:
    """torc needs `url` and the variables in `env`. A subclass provides `daemon`, `ready()`, `make_bucket()` and `set_quota(bytes or
    0)`."""

    def __init__(self, ca=None):
        need_libcurl()
        self.auth, self.request_class = botocore_signer(KEY_ID, SECRET, REGION)
        self.port = free_port()
        self.url = "%s://127.0.0.1:%d" % ("https" if ca else "http", self.port)
        self.env = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION, "AWS_CA_BUNDLE": ca or ""}
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                                  urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca)))

    def __enter__(self):
        try:
            self.start()
            self.make_bucket()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc):
        self.daemon.kill()

    def start(self):
        self.daemon.start(self.ready)

    def request(self, method, path, body=b""):
        """Sends a request signed by botocore, not by torc. `path` must be URL-encoded, and may have a query. Returns status and
        body."""
        signed = self.request_class(method, self.url + path, {"Content-Type": "application/octet-stream"}, body)
        self.auth.add_auth(signed)
        request = urllib.request.Request(signed.url, body, dict(signed.headers), method=method)
        try:
            with self.opener.open(request, timeout=120) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    def must(self, method, path, body=b""):
        status, said = self.request(method, path, body)
        check(status // 100 == 2, "%s %s: %d %s", method, path, status, said)
        return said

    def put(self, name, body):
        self.must("PUT", "/%s/%s" % (BUCKET, urllib.parse.quote(name)), body)


class Minio(RealStore):
    """A MinIO server. It uses HTTPS if `certs` is given."""

    def __init__(self, certs=None):
        need("minio")
        super().__init__(certs and certs.ca)
        keys = temp_dir("torc-minio")
        for path, name in zip(certs.sign("minio") if certs else (), ("public.crt", "private.key")):
            shutil.copy(path, os.path.join(keys, name))
        self.daemon = Daemon("minio", "server", "--address", "127.0.0.1:%d" % self.port, "--certs-dir", keys, temp_dir("torc-minio"),
                             MINIO_UPDATE="off", MINIO_BROWSER="off", MINIO_CALLHOME_ENABLE="off", MINIO_SITE_REGION=REGION,
                             MINIO_ROOT_USER=KEY_ID, MINIO_ROOT_PASSWORD=SECRET)

    def ready(self):
        try:
            return self.request("GET", "/")[0] == 200
        except OSError:
            return False

    def make_bucket(self):
        self.must("PUT", "/" + BUCKET)

    def set_quota(self, size):
        quota = {"quota": size, "size": size, "quotatype": "hard"}
        self.must("PUT", "/minio/admin/v3/set-bucket-quota?bucket=" + BUCKET, json.dumps(quota).encode())


class Garage(RealStore):
    CONFIG = """
metadata_dir = "meta"
data_dir = "data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:{peers}"
rpc_public_addr = "127.0.0.1:{peers}"
rpc_secret = "{secret}"
[s3_api]
api_bind_addr = "127.0.0.1:{port}"
s3_region = "{region}"
"""

    def __init__(self):
        need("garage")
        super().__init__()
        self.daemon = Daemon("garage", "server", GARAGE_CONFIG_FILE="garage.toml")
        with open(os.path.join(self.daemon.folder, "garage.toml"), "w", encoding="ascii") as file:
            file.write(self.CONFIG.format(peers=free_port(), secret=os.urandom(32).hex(), port=self.port, region=REGION))

    def ready(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def admin(self, *words):
        done = subprocess.run(["garage", *words], env=self.daemon.env, cwd=self.daemon.folder, capture_output=True, text=True,
                              timeout=120, check=False)
        check(done.returncode == 0, "garage %s: %s", " ".join(words), done.stderr)
        return done.stdout

    def make_bucket(self):
        self.admin("layout", "assign", "--zone", "here", "--capacity", "1G", self.admin("node", "id", "--quiet").split("@")[0])
        self.admin("layout", "apply", "--version", "1")
        self.admin("key", "import", "--yes", KEY_ID, SECRET)
        self.admin("bucket", "create", BUCKET)
        self.admin("bucket", "allow", "--read", "--write", BUCKET, "--key", KEY_ID)

    def set_quota(self, size):
        self.admin("bucket", "set-quotas", BUCKET, "--max-size", str(size or "none"))
