"""The mistakes, and how each is applied to a command of torc.

A Step says what its command is, and what exit 0 promises. The mistakes in ANY need no more than that, so this module applies them.
The others change the command or its surroundings, so each step that can make one prepares it itself.

A command that is done rightly must exit with 0. With a mistake it may refuse. strace cuts or pauses a command at a certain system call,
so a seed interrupts it at about the same point each time.
"""

import os

from mistakes import checks
from mistakes.site import WAIT_S, Command
from report import check, wait_for

RIGHTLY = "rightly"
REPEATED, KILLED, BESIDE = "repeated", "killed midway", "beside another"
NODE_DOWN, SERVER_CLOCK, OWN_CLOCK = "with a node down", "with a server's clock a year off", "with torc's clock a year off"
WRONG_SERVER, WRONG_FOLDER, WRONG_NAME = "at the wrong server", "at the wrong folder", "with the wrong name"
EMPTY, OLDER_COPY, SNAPSHOT = "from an empty directory", "from an older copy", "from a snapshot"
ANY = (RIGHTLY, REPEATED, KILLED, BESIDE, NODE_DOWN)
CLOCKS = (SERVER_CLOCK, OWN_CLOCK)

BLOCKED_S = 3  # a command that takes longer may be waiting for the one that is paused
OUTAGE_S = 12  # a command that takes longer may be waiting for the node that is down


def strace_at(rng, cuts, name, log="/dev/null"):
    """The words before a command that gets the signal at one of the `cuts`: pairs of a system call, and how often it is made at least."""
    call, count = rng.choice(cuts)
    return ["strace", "-f", "-b", "execve", "-o", log, "-e", "trace=" + call, "-e", "inject=%s:signal=%s:when=%d" % (call, name, rng.randint(1, count))]


class Step:
    name = None  # its verb, and any more words
    mistakes = ANY
    cuts = (("recvfrom", 2),)
    outages = ("amid", "just before", "long before")  # when a node goes down
    needs_cluster = False
    finishes_when_repeated = True  # after it was killed, or a node was down
    interrupted = 0  # how many commands of all steps were killed or paused before their end

    def __init__(self, site, rng, mistake, service=None):
        self.site, self.rng, self.mistake = site, rng, mistake
        self.service = service or (site.cluster if self.needs_cluster or mistake == NODE_DOWN else rng.choice(site.services()))
        self.server = self.service.server
        self.words = self.keys = None
        self.was_killed = False

    # What a step defines.

    def prepare(self):
        """Sets `words`, and does what must come before the command."""

    def begin(self):
        """Right before each run. Two runs side by side are both judged by the keys of before the first."""
        if self.mistake != BESIDE or self.keys is None:
            self.keys = self.wanted_keys()

    def wanted_keys(self):
        return self.service.keys()

    def ended(self, command):
        """After each run, whatever its exit code."""

    def ended_in_outage(self):
        """After a run that exited with 0 while a node was down, before that node returns."""

    def done(self, command):
        """Checks what exit 0 promises."""
        raise NotImplementedError

    def finish(self):
        """After the last run."""

    def companions(self):
        """Steps that may run beside this one. None is this one again."""
        return [None]

    def await_end(self, command):
        """For commands that don't end by themselves."""

    def bystanders(self):
        """Servers that a mistake may stop."""
        return [server for server in self.service.servers if server is not self.server and server.alive()]

    # How it is played.

    def play(self):
        self.prepare()
        how = {RIGHTLY: self.rightly, REPEATED: self.repeated, KILLED: self.killed, BESIDE: self.beside, NODE_DOWN: self.node_down,
               SERVER_CLOCK: self.server_clock, OWN_CLOCK: self.own_clock}
        how.get(self.mistake, self.run)()
        self.finish()

    def launch(self, before=()):
        self.begin()
        return Command(self.site, self.words, before)

    def judge(self, command, must=False):
        self.await_end(command)
        self.ended(command.wait())
        check(command.code == 0 or not must, "done rightly, %s", command.said)
        if command.code == 0:
            self.done(command)
        return command

    def run(self, before=()):
        return self.judge(self.launch(before))

    def rightly(self):
        self.judge(self.launch(), must=True)

    def repeated(self):
        self.rightly()
        self.run()

    def again(self, command):
        """Nothing was lost by a command that failed, and the same command finishes its work."""
        if command.code != 0:
            self.check_midway(command)
            self.judge(self.launch(), must=self.finishes_when_repeated)

    def check_midway(self, command):
        checks.nothing_is_lost(self.site, self.rng)

    def killed(self):
        command = self.run(strace_at(self.rng, self.cuts, self.rng.choice(("KILL", "KILL", "TERM", "INT"))))
        self.was_killed = command.code != 0
        Step.interrupted += self.was_killed
        self.again(command)

    def paused(self):
        log = self.site.path("logs/strace-%d")
        command = self.launch(strace_at(self.rng, self.cuts, "STOP", log))

        def stopped():
            return os.path.exists(log) and "stopped by SIGSTOP" in open(log).read()

        wait_for("the command pauses or ends", lambda: stopped() or command.process.poll() is not None, WAIT_S)
        Step.interrupted += stopped()
        command.to_background()
        self.site.script.append("until grep -qs 'stopped by SIGSTOP\\|+++' %s; do sleep 0.1; done" % log)
        return command

    def beside(self):
        kind = self.rng.choice(self.companions())
        other = kind(self.site, self.rng, BESIDE, self.service) if kind else self
        if kind:
            other.prepare()
        first = self.paused()
        second = other.launch()
        second.ends_within(BLOCKED_S)
        first.resume()
        self.await_end(first)
        other.await_end(second)
        for step, command in (other, second), (self, first):
            step.ended(command.wait())
        for step, command in (other, second), (self, first):
            if command.code == 0:
                step.done(command)
        if kind:
            other.finish()
        if first.code != 0 and (kind or second.code != 0):
            self.again(first)

    def node_down(self):
        """The node dies amid the command, or before it; then the cluster may or may not have noticed."""
        victim = self.rng.choice(self.bystanders())
        when = self.rng.choice(self.outages)
        command = self.paused() if when == "amid" else None
        victim.stop() if when == "long before" else victim.kill()
        if command:
            command.resume()
        command = command or self.launch()
        if command.ends_within(OUTAGE_S) and command.process.returncode == 0:
            self.ended_in_outage()
        victim.start()
        self.judge(command)
        if command.code != 0:
            self.recover()
        self.again(command)

    def recover(self):
        self.site.settle()

    def own_clock(self):
        for before in self.site.wrong_clocks(self.rng):
            self.run(before)

    def server_clock(self):
        """The job runs twice with each wrong clock, and once after the clock is corrected."""
        victim = self.rng.choice(self.bystanders() or [self.server])
        for before in *self.site.wrong_clocks(self.rng), ():
            victim.stop()
            victim.start(before)
            if not before:
                self.recover()
            for _ in range(2 if before else 1):
                self.judge(self.launch(), must=not before and self.finishes_when_repeated)
