"""The last release, for tests of upgrades, rollbacks and mixed clusters.

test/build-releases builds it from git, once. TORC_TEST_CACHE then has a folder for it, with `torcd`, `torc` and the release's tree in
`source`. The folder appears whole or not at all. Without it, the tests that need it are skipped. OLD_TORCD and OLD_TORC override the
programs.

The release can't open a directory that this build has made, or join a cluster that this build has bootstrapped alone. So a test of a
mixed cluster or of a rollback begins with the release.
"""

import collections
import os
import shutil
import subprocess
import tempfile

from names import ROOT
from programs import CACHE, cache_folder, need, run
from report import Skip, check


class Release(collections.namedtuple("Release", "commit version")):
    @property
    def name(self):
        return self.commit[:8]

    @property
    def folder(self):
        return os.path.join(CACHE, "release-" + self.name)


LAST = Release("baa54608207a149a3e154d3ecf676242a123707a", "0.7.0")
VARIABLES = {"torcd": "OLD_TORCD", "torc": "OLD_TORC"}
BUILD_S_MAX = 3600


def need_commit(release):
    need("git")
    found = subprocess.run(["git", "cat-file", "-e", release.commit + "^{commit}"], cwd=ROOT, capture_output=True, text=True)
    if found.returncode != 0:
        raise Skip("release %s can't be built, because git does not find its commit here. In a shallow clone run `git fetch --unshallow`; "
                   "instead of a tarball use a clone.\ngit says: %s" % (release.name, found.stderr.strip()))


def build(release):
    """Needs the release's commit. Raises Failure if it does not compile."""
    made = run(["git", "log", "-1", "--format=%ct", release.commit], cwd=ROOT).decode().strip()
    archive = run(["git", "archive", "--prefix=source/", release.commit], cwd=ROOT)
    builds = os.path.join(ROOT, "build")
    os.makedirs(builds, exist_ok=True)
    result = cache_folder("unfinished-")
    try:
        with tempfile.TemporaryDirectory(prefix=release.name + "-", dir=builds) as work:
            for folder in work, result:
                run(["tar", "-x", "-C", folder], stdin=archive)
            tree = os.path.join(work, "source")
            # The build's name must come from the release's commit time, not from the enclosing git clone.
            # Where ccache is in use, the release shares the objects of unchanged files with this tree.
            cmake = ["env", "GIT_DIR=" + os.devnull, "SOURCE_DATE_EPOCH=" + made, "CCACHE_BASEDIR=" + tree, "cmake"]
            run([*cmake, "--preset", "release"], cwd=tree)
            run([*cmake, "--build", "--preset", "release", "--target", "programs"], cwd=tree, timeout_s=BUILD_S_MAX)
            for program in VARIABLES:
                shutil.copy(os.path.join(tree, "build", "release", program), result)
        os.rename(result, release.folder)
    except OSError as error:
        check(os.path.isdir(release.folder), "can't put it into %s: %s", release.folder, error)  # a concurrent run may have won
    finally:
        shutil.rmtree(result, ignore_errors=True)


def cached(release, name):
    if not os.path.isdir(release.folder):
        need_commit(release)
        raise Skip("release %s is not built: run test/build-releases" % release.name)
    return os.path.join(release.folder, name)


def _program(name):
    path = os.environ.get(VARIABLES[name])
    if not path:
        return cached(LAST, name)
    check(shutil.which(path), "%s=%s is no program", VARIABLES[name], path)
    return os.path.abspath(shutil.which(path))


def torcd():
    return _program("torcd")


def torc():
    return _program("torc")


def start_upgraded(server):
    """Starts a new server with this build, on a directory that the release has made. It can then be rolled back."""
    server.program = torcd()
    server.start().stop()
    server.program = None
    return server.start()


def upgrade(cluster, indexes=None):
    """Restarts these nodes with this build, one at a time. The default is all of them."""
    for i in cluster.alive() if indexes is None else indexes:
        cluster.nodes[i].program = None
        cluster.restart(i)
        cluster.wait_formed()


def export_last():
    """Sets OLD_TORCD and OLD_TORC to the last release, if it is built and they are not set."""
    for program, variable in VARIABLES.items():
        if os.path.isdir(LAST.folder) and not os.environ.get(variable):
            os.environ[variable] = cached(LAST, program)
