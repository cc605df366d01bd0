"""Checks, waits for conditions, and the count of verdicts. Every suite ends with the line `N passed, N failed, N skipped`.

A test has passed only if all its checks held, and none of the servers crashed. If the machine can't run it (Skip), or one of its
checks was excused (excuse()), it is skipped."""

import os
import sys
import time
import traceback

import crashes
import tiers

WAIT_S = 180  # ends what hangs; how long a busy machine takes is no matter of correctness

_tier = None  # of the test that runs
_excuses = []


class Failure(Exception):
    """A check did not hold; its text is all a reader needs."""


class Skip(Exception):
    """The machine can't run this test; its text says what is missing."""


def check(condition, text, *args):
    if not condition:
        raise Failure(text % args if args else text)


def check_equal(got, want, what):
    if got != want:
        raise Failure("%s: got %s, want %s" % (what, short(got), short(want)))


def excuse(reason):
    """A check did not hold, and the machine was too busy for that to mean anything. The test goes on, and counts as skipped."""
    check(_tier != tiers.QUICK, "%s; nothing is excused in the quick tier", reason)
    _excuses.append(reason)


def needs_clock():
    """Called by what judges a time."""
    check(_tier != tiers.QUICK, "a test that judges a time belongs in the faults tier")


def wait_for(what, ready, seconds=WAIT_S, pause_s=0.01):
    """Returns what ready() returns, once that is true. Where a cluster is waited for, Cluster.until() also says how its nodes are."""
    deadline = time.monotonic() + seconds
    while not (result := ready()):
        check(time.monotonic() < deadline, "%s: not within %d s", what, seconds)
        time.sleep(pause_s)
    return result


def eventually(checks, *args, seconds=WAIT_S, pause_s=0.05):
    """For what a server publishes later, such as metrics and gossip: calls checks(*args) until it raises no Failure, and returns its
    result. The function must only read. After the deadline its last Failure is raised."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return checks(*args)
        except Failure as failure:
            if time.monotonic() > deadline:
                failure.add_note("still so after %d s" % seconds)
                raise
        time.sleep(pause_s)


def short(value, limit=300):
    text = repr(value)
    return text if len(text) <= limit else text[:limit] + "... (%d characters)" % len(text)


class Suite:
    def __init__(self, name, only=None):
        self.name = name
        self.only = only or os.environ.get("ONLY")
        self.tiers = tiers.of_suite(sys.argv[0])
        self.passed = 0
        self.failed = 0
        self.skipped = 0
        self.started = time.monotonic()

    def runs(self, tier):
        """Whether the tests of this tier are run: for what they alone need to have set up."""
        if tier not in self.tiers:
            sys.exit("%s has tests of the tier %s, which its second line does not name" % (self.name, tier))
        return os.environ.get(tiers.VARIABLE, tier) == tier

    def test(self, name, function, *args, tier=None):
        """Runs one test; never raises for its failure. `tier`: if it is not the suite's first."""
        global _tier
        tier = tier or self.tiers[0]
        if not self.runs(tier) or (self.only and self.only not in name):
            return
        _tier = tier
        _excuses.clear()
        begin = time.monotonic()
        try:
            function(*args)
            if _excuses:
                raise Skip("\n".join("excused: " + reason for reason in _excuses))
        except Skip as skip:
            self._judge("skip", name, begin, str(skip))
        except Failure as failure:
            self._judge("FAIL", name, begin, "\n".join([str(failure), *getattr(failure, "__notes__", [])]))
        except Exception as error:  # a crashed test is a failed test
            where = traceback.extract_tb(error.__traceback__)[-1]
            trace = "".join(traceback.format_tb(error.__traceback__)[-6:] + getattr(error, "__notes__", []))
            self._judge("FAIL", name, begin, "%s: %s (%s:%d)\n%s" % (
                type(error).__name__, error, os.path.basename(where.filename), where.lineno, trace))
        else:
            self._judge("ok", name, begin, "")

    def expect_failure(self, name, function, *args, tier=None):
        """For a planted failure: the check given must fail, else the checker is blind."""

        def inverted():
            try:
                function(*args)
            except Failure as failure:
                print("     caught: %s" % str(failure).splitlines()[0][:160])
                return
            check(_excuses, "a planted failure was not noticed")

        self.test(name, inverted, tier=tier)

    def _judge(self, verdict, name, begin, text):
        if ends := crashes.take():
            verdict, text = "FAIL", "\n".join([*ends, text])
        self.passed += verdict == "ok"
        self.failed += verdict == "FAIL"
        self.skipped += verdict == "skip"
        print("%-4s %s (%.1f s)" % (verdict, name, time.monotonic() - begin))
        for line in text.splitlines():
            print("     " + line)
        sys.stdout.flush()

    def finish(self):
        if ends := crashes.take():
            self._judge("FAIL", "after the last test", time.monotonic(), "\n".join(ends))
        # What ONLY names may be in another tier or suite. Then test/run, which sets the tier, judges the sum.
        may_be_empty = os.environ.get("ONLY") and tiers.VARIABLE in os.environ
        if self.passed + self.failed + self.skipped == 0 and not may_be_empty:
            print("no test was run")
            self.failed = 1
        print("%s: %.1f s" % (self.name, time.monotonic() - self.started))
        print("%d passed, %d failed, %d skipped" % (self.passed, self.failed, self.skipped))
        sys.stdout.flush()
        sys.exit(1 if self.failed else 0)
