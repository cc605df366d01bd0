"""Celery for test/suites/queues. `celery -A queue_celery worker` loads it as the worker."""

import os

from celery import Celery

from queue_producer import URL, produce, record

SENTINELS = ";".join("sentinel://127.0.0.1:%s/%s" % (port, os.environ["QUEUE_DB"]) for port in os.environ["QUEUE_SENTINELS"].split())

app = Celery("queue_celery", broker=SENTINELS or URL)
app.conf.task_acks_late = True
app.conf.broker_pool_limit = 50
# A dead worker's tasks are requeued after these timeouts. Their defaults are an hour and five minutes, respectively.
app.conf.broker_transport_options = {"visibility_timeout": int(os.environ["QUEUE_REQUEUE_S"]), "unacked_mutex_expire": 5,
                                     "master_name": "mymaster"}
work = app.task(name="work")(record)

if __name__ == "__main__":
    produce(work.delay)
