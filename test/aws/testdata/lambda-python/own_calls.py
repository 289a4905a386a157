"""A Lambda handler that deletes its messages itself, with a client that only the environment configures."""

from typing import Any

import boto3

from app import work

sqs = boto3.client("sqs")
assert sqs.meta.endpoint_url.startswith("http://127."), sqs.meta.endpoint_url


def handler(event: dict[str, Any], context: object) -> None:
    for record in event["Records"]:
        *_, account, name = record["eventSourceARN"].split(":")
        url = sqs.get_queue_url(QueueName=name, QueueOwnerAWSAccountId=account)["QueueUrl"]
        sqs.delete_message(QueueUrl=url, ReceiptHandle=record["receiptHandle"])
        work(record["body"])
