"""A Celery application. Each execution of a task appends a label to the file "completed", which the test reads."""

import os
import time
from urllib.parse import urlsplit

from botocore.exceptions import BotoCoreError, ClientError
from celery import Celery
from kombu.exceptions import OperationalError

app = Celery("jobs", broker="sqs://" + urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc)
app.conf.update(
    broker_transport_options={"is_secure": False},
    task_default_queue="jobs",
    task_acks_late=True,  # the worker deletes a message after its task has run
    worker_prefetch_multiplier=50,  # lets each receive ask for ten messages
)


@app.task
def record(label):
    with open("completed", "a", encoding="utf-8") as file:
        file.write(f"{label}\n")


@app.task
def record_length(text):
    record(f"large {len(text)}")


@app.task(bind=True)
def fail_twice(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0)
    record(f"retried {self.request.retries}")


@app.task(bind=True)
def record_in_group(self, number):
    record(f"{self.request.properties['MessageGroupId']} {number}")


def send_each_kind():
    record.delay("plain 你好")
    record.apply_async(["countdown"], countdown=1)
    record.apply_async(["routed"], queue="jobs.urgent")
    record_length.delay("x" * 500_000)
    fail_twice.delay()


def send_groups(groups, per_group):
    for number in range(per_group):
        for group in range(groups):
            record_in_group.apply_async([number], queue="jobs.fifo", MessageGroupId=str(group))


def send_numbered(count):
    """Sends tasks with the labels 0 to count-1. It repeats a send only if Celery reports a failure, so it cannot hide a lost task."""
    for number in range(count):
        while not try_send(number):
            time.sleep(0.2)


def try_send(label):
    """Returns False after a temporary failure that outlasted the retries of boto3 and Celery."""
    try:
        record.delay(label)
    except (BotoCoreError, ClientError, OperationalError) as error:
        if isinstance(error, ClientError) and error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
            raise
        print(f"sending task {label} again: {error}", flush=True)
        return False
    return True
