"""Sends each message to a FIFO queue twice, and then processes the queue with three threads that sometimes give messages back."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import boto3

GROUPS, PER_GROUP = int(os.environ["GROUP_COUNT"]), int(os.environ["MESSAGES_PER_GROUP"])

sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
url = sqs.create_queue(
    QueueName="order.fifo", Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true", "VisibilityTimeout": "600"}
)["QueueUrl"]
completed = []


def send(group, number):
    response = sqs.send_message(QueueUrl=url, MessageGroupId=str(group), MessageBody=f"{group} {number}")
    return response["MessageId"], response["SequenceNumber"]


def process(messages):
    for i, message in enumerate(messages):
        if message["Body"].endswith(" 7") and message["Attributes"]["ApproximateReceiveCount"] == "1":
            for rest in messages[i:]:
                sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=rest["ReceiptHandle"], VisibilityTimeout=0)
            return
        completed.append(message["Body"])
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])


def consume(deadline):
    while len(completed) < GROUPS * PER_GROUP and time.monotonic() < deadline:
        process(sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=3, WaitTimeSeconds=1, AttributeNames=["All"]).get("Messages", []))


for number in range(PER_GROUP):
    for group in range(GROUPS):
        first, repeated = send(group, number), send(group, number)
        assert first == repeated, (first, repeated)

with ThreadPoolExecutor(3) as threads:
    list(threads.map(consume, [time.monotonic() + 120] * 3))

with open("completed", "w", encoding="utf-8") as file:
    file.writelines(body + "\n" for body in completed)
