"""Uses the SQS extensions of the queue "extended", on a server whose clock the command cmq advances."""

import os
import subprocess

import boto3

DAY = 24 * 3600

sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
url = sqs.get_queue_url(QueueName="extended")["QueueUrl"]


def advance(seconds):
    subprocess.run(["cmq", "dev", "advance", f"{seconds}s"], check=True, stdout=subprocess.DEVNULL)


def take(count):
    response = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=count, MessageAttributeNames=["All"])
    messages = response.get("Messages", [])
    for message in messages:
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    return messages


def expect(bodies, messages):
    assert [message["Body"] for message in messages] == bodies, messages


def send_batch(entries):
    response = sqs.send_message_batch(QueueUrl=url, Entries=entries)
    assert not response.get("Failed"), response
    return response["Successful"]


sqs.send_message(QueueUrl=url, MessageBody="coupon", DelaySeconds=90 * DAY)
advance(90 * DAY - 3600)
expect([], take(10))
advance(3601)
expect(["coupon"], take(10))
print("a delay of 90 days arrives")

invoice = {"MessageBody": "invoice", "MessageDeduplicationId": "17"}
first = sqs.send_message(QueueUrl=url, **invoice)
assert send_batch([{"Id": "a", **invoice}])[0]["MessageId"] == first["MessageId"]
expect(["invoice"], take(10))
print("a repeated id is stored once")

for _ in range(5):
    send_batch([{"Id": str(i), "MessageBody": "backlog"} for i in range(10)])
urgent = {"cmq.priority": {"DataType": "String", "StringValue": "urgent"}}
sqs.send_message(QueueUrl=url, MessageBody="alert", MessageAttributes=urgent)
# Urgent messages get at least every second delivery.
alerts = [message for message in take(2) if message["Body"] == "alert"]
assert [message["MessageAttributes"] for message in alerts] == [urgent], alerts
print("an urgent message overtakes a backlog")
