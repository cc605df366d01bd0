"""Finds Helm on PATH, or else installs conda-forge's into TORC_TEST_CACHE, once."""

import os
import shutil

import current
from report import Failure, Skip

PACKAGE = "kubernetes-helm=4.2"


def program():
    """Returns the path of `helm`. Raises Skip if there is none and it can't be installed."""
    path = shutil.which("helm") or os.path.join(current.prefix(PACKAGE), "bin", "helm")
    if not os.path.exists(path):
        try:
            current.install(PACKAGE)
        except (Failure, Skip) as reason:
            raise Skip("helm is not on PATH, and %s can't be installed: %s" % (PACKAGE, reason)) from reason
    return path
