"""Publishes a batch to a FIFO topic, whose subscription has raw delivery and a filter policy for the body."""

import json
import os

import boto3

sns, sqs = (boto3.resource(service, endpoint_url=os.environ["AWS_ENDPOINT_URL"]) for service in ("sns", "sqs"))
topic = sns.create_topic(Name="orders.fifo", Attributes={"FifoTopic": "true", "ContentBasedDeduplication": "true"})
queue = sqs.create_queue(QueueName="orders.fifo", Attributes={"FifoQueue": "true"})
settings = {"RawMessageDelivery": "true", "FilterPolicyScope": "MessageBody", "FilterPolicy": '{"n": [{"numeric": [">", 1]}]}'}
topic.subscribe(Protocol="sqs", Endpoint=queue.attributes["QueueArn"], Attributes=settings)
entries = [{"Id": str(i), "Message": json.dumps({"n": n}), "MessageGroupId": "g"} for i, n in enumerate([1, 2, 2, 3])]
assert len(sns.meta.client.publish_batch(TopicArn=topic.arn, PublishBatchRequestEntries=entries)["Successful"]) == 4
for _ in range(2):
    [message] = queue.receive_messages(WaitTimeSeconds=20)
    print(json.loads(message.body)["n"])
    message.delete()
