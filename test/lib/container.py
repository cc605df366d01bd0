"""A mock of a container's memory limit, which needs no writable control group.

    with Limit(256 << 20) as limit, Cluster(3, limit=limit) as cluster:
        ...
        limit.check_none_killed()

Each server starts in a mount namespace of its own, where the control group's files show the limit. A thread kills a server whose
anonymous memory has passed it, as the kernel would. The page cache and socket buffers are not counted.
"""

import os
import pathlib
import subprocess
import threading

import names
from clocks import preload_library
from programs import need
from report import Skip, check, wait_for
from server import temp_dir

MIB = 1 << 20
LOOK_S = 0.02
# Both versions of control groups: a server reads the one that /proc/self/cgroup names.
ENTER = """
mount -t tmpfs none /sys/fs/cgroup
mkdir /sys/fs/cgroup/memory
echo "$0" > /sys/fs/cgroup/memory.max
echo "$0" > /sys/fs/cgroup/memory/memory.limit_in_bytes
exec "$@"
"""


def peak_bytes(process):
    """The most anonymous memory that the process has had, also between two looks; 0 if it has ended. The kernel's peak includes mapped
    files. Those are the program and its libraries, whose resident part only grows."""
    try:
        with open("/proc/%d/status" % process.pid) as status:
            kib = {line.split(":")[0]: int(line.split()[1]) for line in status if line.startswith(("VmHWM:", "RssFile:"))}
    except OSError:
        return 0
    return (kib.get("VmHWM", 0) - kib.get("RssFile", 0)) * 1024


def large_host():
    """Returns the environment of a server on a host with 32 cores and transparent_hugepage=always (lib/large_host.c)."""
    mode = pathlib.Path("/sys/kernel/mm/transparent_hugepage/enabled")
    if not mode.exists() or "[never]" in mode.read_text():
        raise Skip("this kernel has no transparent huge pages")
    return {"LD_PRELOAD": preload_library("large_host", temp_dir())}


class Limit:
    """Servers of another build (Server.program) see the limit, but are not held to it."""

    def __init__(self, limit_bytes):
        if "san" in os.path.basename(names.BUILD):
            raise Skip("a sanitizer takes memory of its own")
        need("unshare", "mount")
        self.bytes = limit_bytes
        self.wrap = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else []), "sh", "-euc", ENTER, str(limit_bytes)]
        tried = subprocess.run([*self.wrap, "true"], capture_output=True, text=True, check=False)
        if tried.returncode != 0:
            raise Skip("needs a mount namespace: %s" % tried.stderr.strip())
        self.peak_bytes = 0  # of the servers that are held to the limit
        self.killed = []  # servers, once for each kill
        self._servers = []
        self._looking = threading.Lock()
        self._over = threading.Event()
        threading.Thread(target=self._watch, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self._over.set()

    def hold(self, server):
        """Before the server's first start."""
        server.wrap += self.wrap
        self._servers.append(server)

    def show(self, limit_bytes):
        """Shows running servers another limit, without holding them to it. Returns the files that have it."""
        files = []
        for server in self._servers:
            groups = pathlib.Path("/proc/%d/root/sys/fs/cgroup" % server.process.pid)
            for name in "memory.max", "memory/memory.limit_in_bytes":
                (groups / "new").write_text("%d\n" % limit_bytes)
                os.utime(groups / "new", (0, 0))  # so the time of access tells whether it was read
                files.append((groups / "new").replace(groups / name))
        return files

    def change(self, limit_bytes):
        """Servers are held to the new limit once they are within it, as with memory.high before memory.max."""
        self.bytes = max(self.bytes, limit_bytes)
        self.show(limit_bytes)
        wait_for("the new limit in INFO", lambda: all(int(server.figures("memory")["total_system_memory"]) == limit_bytes for server in self._servers))
        wait_for("the servers to shrink", lambda: self.take_peak_bytes() <= limit_bytes)
        self.bytes = limit_bytes

    def _watch(self):
        while not self._over.wait(LOOK_S):
            self.look()

    def look(self):
        with self._looking:
            for server in list(self._servers):
                process = server.process
                if process is None or process.poll() is not None or self._is_exempt(process):
                    continue
                peak = peak_bytes(process)
                self.peak_bytes = max(self.peak_bytes, peak)
                if peak > self.bytes:
                    self.killed.append(server)
                    process.kill()
                    process.wait()

    @staticmethod
    def _is_exempt(process):
        """Not by Server.program, which a test changes while the former build still runs."""
        return names.TORCD not in process.args

    def take_peak_bytes(self):
        """Returns the peak since the last call, and starts a new one."""
        self.look()
        with self._looking:
            for server in self._servers:
                if server.alive():
                    with open("/proc/%d/clear_refs" % server.process.pid, "w") as file:
                        file.write("5")
            peak, self.peak_bytes = self.peak_bytes, 0
        return peak

    def check_none_killed(self):
        self.look()
        check(not self.killed, "killed at the limit of %d MiB: %s", self.bytes // MIB,
              ", ".join(os.path.basename(server.data_dir) for server in self.killed))
