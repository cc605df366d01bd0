"""Machines that run systemd in namespaces, each on a throwaway overlay file system. They share the network of own_network(), or each
uses a namespace of Net. They can reach nothing else.

Needs root, overlayfs, cgroups of version 2, and systemd's program; Machine() and own_network() raise Skip where one is missing.
"""

import atexit
import ctypes
import os
import subprocess

from programs import need
from report import Failure, Skip, wait_for
from server import temp_dir

SYSTEMD = "/lib/systemd/systemd"
CLONE_NEWNS = 0x00020000
CLONE_NEWNET = 0x40000000

# Gives the machine its own cgroup, so that it does not see those of other machines.
GROUP = """
mount -t tmpfs none "$1"
mkdir "$1/groups" "$1/upper" "$1/work" "$1/root"
mount -t cgroup2 none "$1/groups"
mkdir "$1/groups/$2"
echo $$ > "$1/groups/$2/cgroup.procs"
exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child sh -euc "$3" - "$1" "$2" "$4"
"""

# Boots systemd as systemd.io/CONTAINER_INTERFACE specifies. None of the host's services is started.
BOOT = """
root=$1/root
mount -t overlay none "$root" -o "lowerdir=$3,upperdir=$1/upper,workdir=$1/work"
rm -rf "$root"/etc/systemd/system/*.wants "$root"/lib/systemd/system-generators/*
for target in sysinit local-fs timers multi-user; do rm -rf "$root/lib/systemd/system/$target.target.wants"; done
rm -rf "$root"/etc/torc "$root"/var/lib/torc "$root"/var/log/journal "$root"/usr/sbin/policy-rc.d
rm -f "$root"/etc/fstab "$root"/var/lib/man-db/auto-update  # an index of manuals takes long
echo force-unsafe-io > "$root/etc/dpkg/dpkg.cfg.d/torc-test"  # all is gone with the machine
mount -t proc proc "$root/proc"
mount --bind "$root/proc/sys" "$root/proc/sys"
mount -o remount,bind,ro "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 none "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 none "$root/dev"
for device in null zero full random urandom tty; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
ln -s /proc/self/fd "$root/dev/fd"
ln -s pts/ptmx "$root/dev/ptmx"
mkdir "$root/dev/shm" "$root/dev/pts"
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
for folder in run tmp dev/shm; do mount -t tmpfs none "$root/$folder"; done
chmod 1777 "$root/tmp" "$root/dev/shm"
hostname "$2"
cd "$root"
mkdir -p mnt/before
pivot_root . mnt/before
umount -l /mnt/before
exec env -i container=torc-test PATH=/usr/sbin:/usr/bin:/sbin:/bin setpriv \\
    --bounding-set -sys_time,-sys_module,-sys_rawio,-syslog,-mknod /lib/systemd/systemd --unit=basic.target
"""

# Removes the cgroup once its processes have exited. A machine that failed to start may have no cgroup.
REMOVE = """
mount -t cgroup2 none "$1" && test -d "$1/$2" || exit 0
find "$1/$2" -depth -type d -exec rmdir {} +
"""

OVERLAY = """
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay none "$1/root" -o "lowerdir=$2,upperdir=$1/upper,workdir=$1/work"
"""

_machines = []


@atexit.register
def _clean_up():
    for machine in list(_machines):
        machine.close()


def need_overlay(below="/"):
    """Skips the test unless an overlay of `below` can be mounted in new namespaces."""
    need("unshare", "mount")
    done = subprocess.run(["unshare", "--mount", "--pid", "--fork", "sh", "-euc", OVERLAY, "-", temp_dir(), below],
                          capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Skip("needs root, namespaces and overlayfs: %s" % done.stderr.strip())


def own_network(*addresses):
    """Moves this process and its future children into an isolated network namespace with these addresses."""
    need("ip")
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNET) != 0:
        raise Skip("a network of its own: %s" % os.strerror(ctypes.get_errno()))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for address in addresses:
        subprocess.run(["ip", "address", "add", address + "/32", "dev", "lo"], check=True)


def own_hosts(line):
    """Gives this thread and its future children a private /etc/hosts that consists of `line`."""
    need("mount")
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNS) != 0:
        raise Skip("names of its own: %s" % os.strerror(ctypes.get_errno()))
    path = os.path.join(temp_dir(), "hosts")
    with open(path, "w", encoding="utf-8") as file:
        file.write(line + "\n")
    for words in ["--make-rprivate", "/"], ["--bind", path, "/etc/hosts"]:
        done = subprocess.run(["mount", *words], capture_output=True, text=True, check=False)
        if done.returncode != 0:  # as in a chroot, whose root is no mount point
            raise Skip("names of its own: %s" % done.stderr.strip())


class Machine:
    """A machine that runs systemd. `folder` must be empty. `files` gives the overlayfs layers of its root, by default the host's root.
    `within` is a command prefix that enters its network namespace; by default it shares this process's network."""

    def __init__(self, name, folder, files="/", within=()):
        if os.geteuid() != 0 or not os.access(SYSTEMD, os.X_OK):
            raise Skip("needs root and systemd")
        need_overlay()
        self.folder = folder
        self.group = "%s-%d" % (name, os.getpid())
        self.log = open(os.path.join(folder, "log"), "w+", encoding="utf-8")  # the machine's tmpfs is mounted over this file
        command = [*within, "unshare", "--mount", "sh", "-euc", GROUP, "-", folder, self.group, BOOT, files]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        _machines.append(self)
        wait_for("the start of systemd", lambda: self._booted() or self.process.poll() is not None, pause_s=0.05)
        if self.process.poll() is not None:
            self.log.seek(0)
            said = self.log.read().strip()[-300:]
            self.close()
            raise Skip("systemd in namespaces: %s" % said)

    def _first(self):
        """Returns the host's pid for the machine's init process, or None if that has not started."""
        with open("/proc/%d/task/%d/children" % ((self.process.pid,) * 2), encoding="ascii") as children:
            return next(iter(children.read().split()), None)

    def _command(self, *command):
        return ["nsenter", "-t", self._first(), "--mount", "--uts", "--ipc", "--pid", "--net", "--cgroup", "--root", "--wd",
                "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C.UTF-8", "SYSTEMD_PAGER=", *command]

    def _booted(self):
        try:
            with open("/proc/%s/comm" % self._first(), encoding="ascii") as name:
                if name.read() != "systemd\n":
                    return False
        except OSError:
            return False
        done = subprocess.run(self._command("systemctl", "is-active", "basic.target"), capture_output=True, check=False)
        return done.returncode == 0

    def run(self, script, *arguments, status=0):
        """Runs a shell script in the machine, and returns stdout and stderr combined."""
        done = subprocess.run(self._command("sh", "-eu", "-c", script, "-", *arguments), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False)
        if done.returncode != status:
            raise Failure("%s\n%s\nexit code %d, not %d" % (script.strip(), done.stdout[-3000:], done.returncode, status))
        return done.stdout

    def put(self, path, text):
        """Writes a file in the machine, creating its folder."""
        self.run('mkdir -p "$(dirname "$1")"; printf %s "$2" > "$1"', path, text)

    def take(self, path, name):
        """Copies the host's file `path` into the machine as `name`."""
        with open(path, "rb") as file:
            subprocess.run(self._command("sh", "-c", 'cat > "$1"', "-", name), stdin=file, check=True)

    def close(self):
        if self in _machines:
            _machines.remove(self)
            self.process.kill()  # also kills init, and so all of the machine's processes
            self.process.wait()
            self.log.close()
            remove = ["unshare", "--mount", "sh", "-c", REMOVE, "-", self.folder, self.group]
            wait_for("the end of the processes of " + self.group,
                     lambda: subprocess.run(remove, stderr=subprocess.DEVNULL, check=False).returncode == 0, pause_s=0.05)
