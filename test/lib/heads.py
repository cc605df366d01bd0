"""The lines of a suite's head that follow its tiers (tiers.py).

    # topic: backups                 where `test/run --list` shows the suite; one of TOPICS
    # folders: backup objstore       `make test-changed` runs the suite after a change in one of these

A folder is one of a wing of src, or a name at the top of the tree. A suite names those that it is mainly about, not all that it runs.
Only the quick tier is run for a change, so a suite without that tier names none.
"""

import glob
import os
import re

from names import ROOT

TOPICS = {
    "commands": "Commands and data types",
    "connections": "Connections, pipelines and messages",
    "keyspaces": "Keyspaces",
    "storage": "Storage and memory",
    "cluster": "Clusters and their members",
    "recovery": "Failures and recovery",
    "quorum": "Quorum keyspaces",
    "backups": "Backups",
    "transfer": "Import and export",
    "security": "Users, TLS and bad input",
    "operations": "torc, status and monitoring",
    "etcd": "etcd's API",
    "clients": "Client libraries and the manual's programs",
    "releases": "Upgrades and released builds",
    "shipping": "Building, packaging and starting",
    "testing": "Unit tests, the simulator, and the tools of the tree",
}


def read(path):
    """Returns the words of each line `# name: words` above the suite's description, by name."""
    with open(path, encoding="utf-8") as file:
        file.readline()
        head = re.match(r"(# (tiers|topic|folders):.*\n)*", file.read())[0]
    return {name: words.split() for name, words in re.findall(r"# (\w+):(.*)", head)}


def title(path):
    return TOPICS.get(" ".join(read(path).get("topic", [])), "Without a topic")


def source_folders():
    return {os.path.basename(path) for path in glob.glob(os.path.join(ROOT, "src", "*", "*")) if os.path.isdir(path)} | {"bin"}
