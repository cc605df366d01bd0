"""Runs one seed: python3 -m mistakes.walk SEED [TEXT], in namespaces of its own (see `command()`).

A card is a step with one of its mistakes. The deck has each card once. The seed shuffles it and takes one of HANDS hands, so HANDS
consecutive seeds that begin at a multiple of HANDS play the whole deck. With TEXT, the walk plays the cards whose names contain it.
After a failure the walk goes on at a new site. It prints one JSON object for each card.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
import time
import traceback

import crashes
import names
from mistakes import backups, checks, data, nodes, outdated, planted
from mistakes.site import Site
from mistakes.step import Step
from report import Failure

STEPS = data.STEPS + backups.STEPS + nodes.STEPS + outdated.STEPS
HANDS = 6

# The verbs of torc that have no step, and why.
READS = "it changes nothing"
WITHOUT_STEP = {
    "backup list": READS, "status": READS, "top": READS, "ring": READS, "cluster status": READS, "cluster ring": READS, "cluster moves": READS,
    "cluster plan": READS, "watch": "it changes only its own cursor file, which the suite `feed` interrupts and damages",
}

# Mistakes that Torc does not survive yet, with what happens. The walk leaves them out, unless MISTAKES=all is set.
PENDING = {}


def card_name(step, mistake):
    return "%s, %s" % (step.name, mistake)


def hand(seed, text):
    """Pending cards are dealt too, so that a fix changes no other card's place."""
    if text and text.startswith("planted"):
        return [(step, step.mistakes[0]) for step in planted.STEPS]
    deck = [(step, mistake) for step in STEPS for mistake in step.mistakes]
    random.Random(seed // HANDS).shuffle(deck)
    cards = [card for card in deck if text in card_name(*card)] if text else deck[seed % HANDS::HANDS]
    return [card for card in cards if card not in PENDING or os.environ.get("MISTAKES") == "all"]


def command(seed, text=None):
    """Its own network, mounts and processes: when the walk ends, so does all that it has started."""
    return ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child", "env", "PYTHONPATH=%s/test/lib" % names.ROOT,
            sys.executable, "-m", "mistakes.walk", str(seed), *([text] if text else [])]


def report(site, failure):
    text = str(failure) if isinstance(failure, Failure) else "".join(traceback.format_exception(failure)[-4:])
    logs = ["%s: %s" % (server.log_path, server.log_tail()) for server in site.cluster.servers + site.single.servers if server.process]
    return {"failure": "\n".join([text, *getattr(failure, "__notes__", []), *crashes.take()]), "script": list(site.script), "logs": logs}


def play(folder, seed, cards):
    """Plays cards at one site until one fails, and returns the rest."""
    os.chdir(tempfile.mkdtemp(dir=folder))
    rng = random.Random("%d/%d" % (seed, len(cards)))
    site = Site(rng)
    try:
        for at, (step, mistake) in enumerate(cards):
            result = {"card": card_name(step, mistake)}
            begin, interrupted = time.monotonic(), Step.interrupted
            try:
                if at == 0:
                    site.set_up(rng)
                site.script.append("# " + result["card"])
                rng = random.Random("%d/%s" % (seed, result["card"]))
                step(site, rng, mistake).play()
                site.script.append("# the checks")
                checks.all_hold(site, rng)
                site.end_spares()
            except Exception as failure:
                result.update(report(site, failure))
            print(json.dumps({**result, "seconds": time.monotonic() - begin, "interrupted": Step.interrupted > interrupted}), flush=True)
            if "failure" in result:
                return cards[at + 1:]
        return []
    finally:
        site.close()
        crashes.take()
        subprocess.run(["rm", "-rf", os.getcwd()], check=True)


def main(seed, text=None):
    """The current directory is the walk's own. A tmpfs covers it, since backups sync their whole file system."""
    folder = os.getcwd()
    subprocess.run("ip link set lo up && mount -t tmpfs walk %s" % folder, shell=True, check=True)
    os.mkdir(folder + "/bin")
    for name, program in ("torcd", names.TORCD), ("torc", names.TORC):
        os.symlink(program, "%s/bin/%s" % (folder, name))
    for name in [name for name in os.environ if name.startswith("TORC_")]:
        del os.environ[name]
    os.environ.update(PATH="%s/bin:%s" % (folder, os.environ["PATH"]), TMPDIR=folder, HOME=folder)
    cards = hand(int(seed), text)
    while cards:
        cards = play(folder, int(seed), cards)


if __name__ == "__main__":
    main(*sys.argv[1:])
