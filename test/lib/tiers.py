"""The three tiers of tests, and which of them a suite has tests in.

    quick       `make test`: no root, few packages, and no result depends on timing
    faults      `make test-faults`: real processes under faults, and timed tests
    ecosystem   `make test-ecosystem`: other projects' libraries and tools, the browser, packages, pods

The second line of a suite names its tiers: `# tiers: quick faults`. A test is in the first of them, unless Suite.test() is given
another. test/run starts a suite once for each tier, with TORC_TEST_TIER set. Without that variable a suite runs all its tests.
"""

QUICK, FAULTS, ECOSYSTEM = ALL = ("quick", "faults", "ecosystem")
PREFIX = "# tiers:"
VARIABLE = "TORC_TEST_TIER"


def of_suite(path):
    """Returns the suite's tiers. Raises ValueError if its `# tiers:` line is missing or invalid."""
    with open(path, encoding="utf-8") as file:
        file.readline()
        line = file.readline()
    named = line[len(PREFIX):].split()
    if not line.startswith(PREFIX) or not named or not set(named) <= set(ALL):
        raise ValueError("%s: the second line must be `%s` and some of: %s" % (path, PREFIX, " ".join(ALL)))
    return named
