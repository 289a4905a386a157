"""Sends each line of its input to the queue "events" with boto3's default retries, and prints a line with the error."""
import sys

import boto3

endpoint, authority = sys.argv[1:]
sqs = boto3.client("sqs", endpoint_url=endpoint, region_name="us-east-1", verify=authority)
queue = sqs.get_queue_url(QueueName="events")["QueueUrl"]
for line in sys.stdin:
    try:
        sqs.send_message(QueueUrl=queue, MessageBody=line.rstrip("\n"))
        print(flush=True)
    except Exception as error:
        print(repr(error), flush=True)
