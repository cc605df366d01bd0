"""Disks for tests: an ext4 on a loop device whose power can be cut, and a small tmpfs. Both need root."""

import fcntl
import os
import shutil
import struct
import subprocess

from report import Skip
from server import temp_dir

EXT4_IOC_SHUTDOWN = 0x8004587D  # _IOR('X', 125, __u32)
SHUTDOWN_NO_LOG_FLUSH = 2
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878


def find(program):
    path = shutil.which(program, path=os.environ.get("PATH", os.defpath) + ":/sbin:/usr/sbin")
    if path is None:
        raise Skip("needs %s" % program)
    return path


def run(*command):
    result = subprocess.run([find(command[0]), *command[1:]], capture_output=True, text=True)
    if result.returncode:
        raise Skip("%s: %s" % (" ".join(command), result.stderr.strip() or result.returncode))


def flip_bytes(path, rng, count):
    """Damages the rows of a table or blob file. Its last tenth, which has a table's index and footer, stays intact."""
    with open(path, "r+b") as file:
        data = file.read()
        for at in rng.sample(range(len(data) * 9 // 10), count):
            os.pwrite(file.fileno(), bytes([data[at] ^ 0xff]), at)


def need(*programs):
    if os.geteuid() != 0:
        raise Skip("needs root")
    for program in programs:
        find(program)


class PowerDisk:
    """An ext4 file system of its own; cut() drops everything that was not synced, journal included."""

    def __init__(self, size_mib=768):
        need("mkfs.ext4", "mount", "losetup")
        directory = temp_dir("torc-disk")
        self.image = os.path.join(directory, "image")
        self.path = os.path.join(directory, "mnt")
        os.mkdir(self.path)
        with open(self.image, "wb") as image:
            image.truncate(size_mib << 20)
        run("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", self.image)
        self.mounted = self.frozen = False
        self.mount()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.thaw()
        if self.mounted:
            subprocess.run(["umount", "-l", self.path], check=False)
        os.unlink(self.image)

    def mount(self):
        # A long commit interval: what survives survives because it was synced, not by luck.
        run("mount", "-o", "loop,commit=300", self.image, self.path)
        self.mounted = True

    def umount(self):
        subprocess.run(["umount", self.path], check=True)
        self.mounted = False
        # A mount namespace that another suite made meanwhile keeps the file system alive, without power, and mount() would find
        # that one again. A copy of the image is a new device.
        subprocess.run(["cp", "--sparse=always", self.image, self.image + ".copy"], check=True)
        os.rename(self.image + ".copy", self.image)

    def _control(self, request, argument):
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, request, argument)
        finally:
            os.close(descriptor)

    def cut(self):
        self._control(EXT4_IOC_SHUTDOWN, struct.pack("I", SHUTDOWN_NO_LOG_FLUSH))

    def freeze(self):
        """Whoever writes to it from now on waits, and can't even be killed, until thaw()."""
        self._control(FIFREEZE, 0)
        self.frozen = True

    def thaw(self):
        if self.frozen:
            self._control(FITHAW, 0)
        self.frozen = False


class SmallDisk:
    """A tmpfs with a ballast file, whose removal makes room."""

    WRITES = 1 << 20, 4096, 1  # fill() writes so much at a time, until there is no room for it

    def __init__(self, size_mib, ballast_mib):
        need("mount")
        self.path = temp_dir("torc-small")
        self._mount(size_mib)
        self.ballast = os.path.join(self.path, "ballast")
        with open(self.ballast, "wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, ballast_mib << 20)

    def _mount(self, size_mib):
        run("mount", "-t", "tmpfs", "-o", "size=%dm,mode=755" % size_mib, "none", self.path)

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        subprocess.run(["umount", "-l", self.path], check=False)

    def free_bytes(self):
        status = os.statvfs(self.path)
        return status.f_bavail * status.f_frsize

    def fill(self):
        """Leaves no byte; make_room() gives it back."""
        with open(self.ballast, "ab", buffering=0) as ballast:
            for size in self.WRITES:
                try:
                    while ballast.write(b"x" * size):
                        pass
                except OSError:
                    pass

    def give_back(self, mib):
        """Of what fill() took."""
        os.truncate(self.ballast, os.path.getsize(self.ballast) - (mib << 20))

    def make_room(self):
        os.unlink(self.ballast)


class CopyingDisk(SmallDisk):
    """A btrfs on a loop device: what is overwritten takes new blocks there, and the old ones come back later."""

    WRITES = 1 << 20, 4096  # a full one takes a tenth of a second for each, and a block has 4096 bytes

    def _mount(self, size_mib):
        need("mkfs.btrfs", "btrfs", "losetup")
        self.image = os.path.join(temp_dir("torc-disk"), "image")
        with open(self.image, "wb") as image:
            image.truncate(size_mib << 20)
        run("mkfs.btrfs", "-q", "-f", self.image)
        run("mount", "-o", "loop", self.image, self.path)

    def snapshot(self):
        """What is overwritten from now on keeps its old blocks, until drop_snapshot()."""
        run("btrfs", "subvolume", "snapshot", "-r", self.path, os.path.join(self.path, "snapshot"))

    def drop_snapshot(self):
        run("btrfs", "subvolume", "delete", "--commit-after", os.path.join(self.path, "snapshot"))

    def __exit__(self, *exc):
        super().__exit__(*exc)
        os.unlink(self.image)
