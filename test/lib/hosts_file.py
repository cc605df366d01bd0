"""A hosts file for the servers of one test. They run in mount namespaces, and query no DNS server."""

import os
import subprocess

from programs import need
from report import Skip
from server import temp_dir

MOUNT = 'mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"'


class HostsFile:
    """A private hosts file. With `hangs` it is a pipe without a writer, so a lookup never ends."""

    def __init__(self, hangs=False):
        need("unshare", "mount")
        folder = temp_dir("torc-hosts")
        self.path = os.path.join(folder, "hosts")
        with open(os.path.join(folder, "nsswitch.conf"), "w", encoding="ascii") as file:
            file.write("hosts: files\n")
        if hangs:
            os.mkfifo(self.path)
        else:
            self.write()
        self.wrap = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() != 0 else []), "sh", "-c", MOUNT, folder]
        done = subprocess.run(self.wrap + ["true"], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Skip("a hosts file of its own: %s" % done.stderr.strip())

    def write(self, **addresses):
        """Rewrites the file in place, so that running nodes see it. n1="127.0.0.2 ::1" are the records of n1.test."""
        with open(self.path, "w", encoding="ascii") as file:
            file.writelines("%s %s.test\n" % (address, name) for name, all_of in addresses.items() for address in all_of.split())
