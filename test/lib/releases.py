"""Released builds, for tests of upgrades, rollbacks and mixed clusters.

test/build-releases builds each release from git, once. TORC_TEST_CACHE then has a folder for it, with `torcd`, `torc` and the
release's tree in `source`. The folder appears whole or not at all. A test whose release is not there is skipped.

OLD_TORCD and OLD_TORC override the programs. Each replaces that of the release with the same version, or else of the last release.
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


# This release knows no wire feature above 21, so it has no collections, no siblings and no election-timeout.
BEFORE_COLLECTIONS = Release("3ba37514a0380cf38f8c82beaf6fb9d7d6ccba73", "0.1.0")
# This release knows no wire feature above 31, so it has no field TTLs, no functions, no spreading and no long commands.
BEFORE_FIELD_TTLS = Release("8b2e3ee441bbd521f4ec336c59f0d0175daf18eb", "0.2.0")
# This release knows no wire feature above 43, so it has no size limits, no edits in place and no repair of damaged rows.
BEFORE_SIZE_LIMITS = Release("43ac933f443120120e18882d11f501d8cef7d563", "0.4.0")
# This release knows no wire feature above 46, so it has no DELEX, no overfilling restore and no slow node that yields.
BEFORE_DELEX = Release("a26fbfb740d4e2e4db0df3c2f458717e825936c0", "0.5.0")
# This release deletes files by their names alone, and has other faults that the suite `mistakes` must find.
BEFORE_SAFE_PRUNING = Release("bc468217b36e879bf073a954e7b044b41e1df583", "0.6.0")
# This release may have the same version number and features as this build, so no test may rely on a difference.
LAST = BEFORE_SAFE_PRUNING
WITH_COLLECTIONS = (BEFORE_FIELD_TTLS, BEFORE_SIZE_LIMITS, BEFORE_DELEX, LAST)
ALL = (BEFORE_COLLECTIONS, *WITH_COLLECTIONS)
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


def _given(program, release):
    """The program that the environment names for this release, or None."""
    path = os.environ.get(VARIABLES[program])
    if not path:
        return None
    check(shutil.which(path), "%s=%s is no program", VARIABLES[program], path)
    version = run([path, "--version"]).decode().split()[1].partition("+")[0]
    replaced = next((each for each in ALL if each.version == version), LAST)
    return os.path.abspath(shutil.which(path)) if replaced == release else None


def torcd(release=LAST):
    return _given("torcd", release) or cached(release, "torcd")


def torc(release=LAST):
    return _given("torc", release) or cached(release, "torc")


def export_last():
    """Sets OLD_TORCD and OLD_TORC to the last release, if it is built and they are not set."""
    for program, variable in VARIABLES.items():
        if os.path.isdir(LAST.folder) and not os.environ.get(variable):
            os.environ[variable] = cached(LAST, program)
