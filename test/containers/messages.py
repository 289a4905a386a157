"""messages.py send COUNT | receive: sends or receives messages with boto3, and prints each as a line of JSON.

The endpoints, the region and the role come only from the variables in docs/operate/roles.md.
"""

import json
import os
import secrets
import sys
from typing import Any

import boto3


def entry(number: int) -> dict[str, Any]:
    return {
        "Id": str(number),
        "MessageBody": f"confidential order {number} 订单 {secrets.token_hex(number * 4)}",
        "MessageAttributes": {"number": {"DataType": "Number", "StringValue": str(number)}},
    }


def send(sqs: Any, url: str, count: int) -> None:
    for first in range(0, count, 10):
        entries = [entry(number) for number in range(first, min(first + 10, count))]
        ids = {sent["Id"]: sent["MessageId"] for sent in sqs.send_message_batch(QueueUrl=url, Entries=entries)["Successful"]}
        for e in entries:
            print(json.dumps([ids[e["Id"]], e["MessageBody"], e["MessageAttributes"]], sort_keys=True))


def receive(sqs: Any, url: str) -> None:
    options = {"MaxNumberOfMessages": 10, "WaitTimeSeconds": 5, "VisibilityTimeout": 3600, "MessageAttributeNames": ["All"]}
    while messages := sqs.receive_message(QueueUrl=url, **options).get("Messages"):
        for message in messages:
            print(json.dumps([message["MessageId"], message["Body"], message["MessageAttributes"]], sort_keys=True))


def main() -> None:
    sqs = boto3.client("sqs")
    if sqs.meta.endpoint_url != os.environ["AWS_ENDPOINT_URL_STS"]:
        sys.exit(f"boto3 would use {sqs.meta.endpoint_url}: a variable is missing, or boto3 is older than 1.28")
    url = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
    if sys.argv[1] == "send":
        send(sqs, url, int(sys.argv[2]))
    else:
        receive(sqs, url)


main()
