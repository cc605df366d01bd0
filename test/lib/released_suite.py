"""released_suite.py PATH: runs that suite of the last release, with this tree's waits for a cluster's leaders.

The release's own waits can end while leaders are still being elected or handed over. Its tests then fail now and then against any build:
for example, a new leader invalidates all tracked keys where a test expects one. The tests themselves are not changed.
"""

import importlib
import importlib.util
import pathlib
import runpy
import sys

WAITS = ("wait_formed", "seeks_leaders", "settled_leaders", "hands_over")


def main():
    del sys.argv[0]
    sys.path[0] = str(pathlib.Path(sys.argv[0]).parents[1] / "lib")  # all imports get the release's modules
    released = importlib.import_module("cluster")
    spec = importlib.util.spec_from_file_location("current_cluster", pathlib.Path(__file__).with_name("cluster.py"))
    current = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(current)
    for name in WAITS:
        setattr(released.Cluster, name, getattr(current.Cluster, name))
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
