"""A test CA and its certificates, made with openssl."""

import os
import time

from programs import run
from server import temp_dir

NEW_KEY = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"


class Certs:
    """A folder with ca.crt, to which sign() adds NAME.crt and NAME.key. If `above` is given, it signs this CA as an intermediate."""

    def __init__(self, name="Test CA", days=30, above=None):
        self.dir = temp_dir("torc-certs")
        signer = ["-CA", above.ca, "-CAkey", above.path("ca.key")] if above else []
        self._openssl("req", "-x509", *NEW_KEY, "-days", str(days), "-subj", "/CN=" + name, *signer,
                      "-addext", "keyUsage=critical,keyCertSign,cRLSign", "-keyout", self.path("ca.key"), "-out", self.path("ca.crt"))

    def path(self, name):
        return os.path.join(self.dir, name)

    @property
    def ca(self):
        return self.path("ca.crt")

    def sign(self, name, days=20, names="DNS:localhost,IP:127.0.0.1", common=None):
        """Returns the paths of a new certificate and its key. Negative `days` give an expired certificate."""
        with open(self.path("ext"), "w") as file:
            file.write("subjectAltName=%s\n" % names)
        self._openssl("req", *NEW_KEY, "-subj", "/CN=" + (common or name), "-keyout", self.path(name + ".key"), "-out", self.path("csr"))
        files = "-in", self.path("csr"), "-extfile", self.path("ext"), "-out", self.path(name + ".new")
        if days >= 0:
            self._openssl("x509", "-req", "-CA", self.ca, "-CAkey", self.path("ca.key"), "-CAcreateserial", "-days", str(days), *files)
        else:  # `x509` takes no start date in OpenSSL 3.0, and no negative days in 3.5
            end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400))
            self._openssl(*self._ca_command(temp_dir("torc-ca")), "-batch", "-notext",
                          "-startdate", "20200101000000Z", "-enddate", end, *files)
        os.rename(self.path(name + ".new"), self.path(name + ".crt"))
        return self.path(name + ".crt"), self.path(name + ".key")

    def revoke(self, *certificates, stale=False):
        """Returns the path of a new CRL that revokes the certificates. With `stale`, the CRL's next update is overdue."""
        folder = temp_dir("torc-crl")
        ca = self._ca_command(folder)
        for certificate in certificates:
            self._openssl(*ca, "-revoke", certificate)
        dates = ["-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z"] if stale else []
        self._openssl(*ca, "-gencrl", *dates, "-out", folder + "/crl")
        return folder + "/crl"

    def join(self, name, *paths):
        """Replaces the file `name` with the concatenation of `paths`. Returns its path."""
        with open(self.path("joined"), "wb") as joined:
            for path in paths:
                with open(path, "rb") as part:
                    joined.write(part.read())
        os.rename(self.path("joined"), self.path(name))
        return self.path(name)

    def _ca_command(self, folder):
        """Creates an empty CA database in the folder, and returns the `openssl ca` arguments that use it."""
        with open(folder + "/config", "w") as config, open(folder + "/index", "w"):
            config.write("[ca]\ndefault_ca = d\n[d]\ndatabase = %s/index\ndefault_md = sha256\ndefault_crl_days = 9\n" % folder)
            config.write("new_certs_dir = %s\nrand_serial = yes\npolicy = p\n[p]\ncommonName = supplied\n" % folder)
        return "ca", "-config", folder + "/config", "-cert", self.ca, "-keyfile", self.path("ca.key")

    @staticmethod
    def _openssl(*words):
        run(["openssl"] + list(words))
