"""Loads whose request is a sequence of commands, such as a MULTI block, or a write and its WAITAOF. valkey-benchmark sends them.

In a request, " ; " separates the commands. Each N is a random number of twelve digits, K is one such number for the whole request,
and VALUE has 100 bytes.
"""
import csv
import dataclasses
import re
import resource

from parts import Figures, Load
from servers import Server, output

WORDS = {"N": "__rand_int__", "K": "__rand_1st__", "VALUE": "x" * 100}


def expand(request: str) -> list[str]:
    """A digit may precede N, which makes it an integer without leading zeros."""
    return re.sub(r"(?<![A-Z])(N|K|VALUE)\b", lambda word: WORDS[word[0]], request).split()


@dataclasses.dataclass(frozen=True)
class Sequence:
    program: str
    request: str
    numbers: int  # N and K are below it
    clients: int = 50
    depth: int = 1

    def rate(self, server: Server, limit: str) -> float:
        """Returns the requests a second. Keys with {tag} go to their nodes of a cluster. An error reply raises Failed."""
        server.seeds.append(str(len(server.seeds) + 1))
        options = f"-p {server.ports[0]} -c {self.clients} -P {self.depth} -r {self.numbers} --seed {server.seeds[-1]} --csv {limit}"
        text = output(self.program, *options.split(), *(["--cluster"] if "{tag}" in self.request else []), *expand(self.request))
        return float(next(csv.reader(text.splitlines()[-1:]))[1]) / self.commands()

    def commands(self) -> int:
        return self.request.count(" ; ") + 1

    def send(self, server: Server, requests: float) -> Figures:
        """Rounds to a whole pipeline for each client. The generator's clock counts milliseconds, so its rate can be infinite."""
        batch = self.clients * self.depth
        count = max(1, round(requests / batch)) * batch
        return {"requests": count, "per_s": min(self.rate(server, f"-n {count * self.commands()}"), count * 1000)}

    def send_for(self, server: Server, seconds: int) -> Figures:
        """Does not wait for the last replies. With no write behind it, a WAITAOF can take a second."""
        before_s = children_cpu_s()
        per_s = self.rate(server, f"--duration {seconds}")
        return {"requests": per_s * seconds, "per_s": per_s, "generator": (children_cpu_s() - before_s) / seconds}

    def warmed_up(self, server: Server, seconds: float) -> Load:
        """Returns a load of about `seconds`. The last rate determines its number of requests."""
        last = self.send(server, 1)

        def run(length_s: float = seconds) -> Figures:
            nonlocal last
            last = self.send(server, last["per_s"] * length_s)
            return last

        run(seconds / 5)
        server.settle()
        return run


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
