"""Sends 100 payloads through S3 with AWS's extended client, and deletes them singly and in batches."""
import os

import boto3
import sqs_extended_client  # importing it changes boto3's clients

sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
sqs.large_payload_support = "payloads"
sqs.always_through_s3 = True
sqs.delete_payload_from_s3 = True
url = sqs.create_queue(QueueName="reports", Attributes={"VisibilityTimeout": "600"})["QueueUrl"]

waiting = {f"report {i}" for i in range(99)} | {"x" * (2 << 20)}
for body in waiting:
    sqs.send_message(QueueUrl=url, MessageBody=body)
while waiting:
    messages = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=4, WaitTimeSeconds=20)["Messages"]
    for m in messages:
        waiting.remove(m["Body"])
    first, *others = [m["ReceiptHandle"] for m in messages]
    sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=first, VisibilityTimeout=900)
    sqs.delete_message(QueueUrl=url, ReceiptHandle=first)
    if others:
        entries = [{"Id": str(i), "ReceiptHandle": handle} for i, handle in enumerate(others)]
        result = sqs.delete_message_batch(QueueUrl=url, Entries=entries)
        assert not result.get("Failed"), result
