"""Code shared by the Python programs of test/suites/queues. The suite describes their input and output."""

import concurrent.futures
import os
import sys
import time

URL = "redis://127.0.0.1:%s/%s" % (os.environ["QUEUE_PORT"], os.environ["QUEUE_DB"])


def record(name):
    with open(os.environ["QUEUE_RECORD"], "a") as file:
        file.write(name + "\n")


def produce(enqueue):
    def until_acknowledged(name):
        while True:
            try:
                enqueue(name)
                break
            except Exception as error:  # each library has its own exception types
                print("%s: %r" % (name, error), file=sys.stderr, flush=True)
                time.sleep(0.1)
        record(name)

    with concurrent.futures.ThreadPoolExecutor(int(os.environ["QUEUE_AT_ONCE"])) as threads:
        for line in sys.stdin:
            threads.submit(until_acknowledged, line.strip())
