"""Tests of boto3. They run with a current version, which uses the JSON protocol, and with Debian's, which uses the Query protocol."""

import hashlib
import json
import os
import time
import unittest

import boto3
from botocore.exceptions import ClientError

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
sqs = boto3.client("sqs", endpoint_url=ENDPOINT)

ATTRIBUTES = {
    "text": {"DataType": "String", "StringValue": "two\nlines <&> 你好"},
    "Text": {"DataType": "String.label", "StringValue": "differs only in case"},
    "price": {"DataType": "Number.float", "StringValue": "12.50"},
    "image": {"DataType": "Binary", "BinaryValue": bytes(range(256))},
}


def attributes_digest(attributes):
    """Computes MD5OfMessageAttributes as the SQS Developer Guide describes it. boto3 does not check it, but the SDKs for Java and .NET do."""

    def with_length(data):
        return len(data).to_bytes(4, "big") + data

    digest = hashlib.md5()
    for name, attribute in sorted(attributes.items()):
        digest.update(with_length(name.encode()) + with_length(attribute["DataType"].encode()))
        if "BinaryValue" in attribute:
            digest.update(b"\2" + with_length(attribute["BinaryValue"]))
        else:
            digest.update(b"\1" + with_length(attribute["StringValue"].encode()))
    return digest.hexdigest()


def create(name, **attributes):
    return sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]


def queue_attributes(url):
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]


def counts(url):
    """Returns the numbers of visible, in-flight and delayed messages."""
    attributes = queue_attributes(url)
    return tuple(int(attributes["ApproximateNumberOfMessages" + state]) for state in ("", "NotVisible", "Delayed"))


class TestSQS(unittest.TestCase):
    def setUp(self):
        self.name = self._testMethodName
        self.url = create(self.name, VisibilityTimeout="600")

    def receive(self, url, count=1, **parameters):
        messages = []
        while len(messages) < count:
            response = sqs.receive_message(
                QueueUrl=url, MaxNumberOfMessages=count - len(messages), WaitTimeSeconds=20,
                AttributeNames=["All"], MessageAttributeNames=["All"], **parameters,
            )
            self.assertIn("Messages", response, f"received {len(messages)} of {count} messages")
            messages += response["Messages"]
        return messages

    def await_counts(self, url, visible=0, in_flight=0, delayed=0):
        deadline = time.monotonic() + 30
        while counts(url) != (visible, in_flight, delayed):
            self.assertLess(time.monotonic(), deadline, f"the counts are {counts(url)}, not {(visible, in_flight, delayed)}")
            time.sleep(0.1)

    def test_protocol(self):
        self.assertEqual(sqs.meta.service_model.protocol, os.environ["EXPECTED_PROTOCOL"])

    def test_queue_life_cycle(self):
        name = "1-" + "x" * 78
        url = sqs.create_queue(QueueName=name, tags={"team": "shop", "stage": "test"})["QueueUrl"]
        self.assertEqual(sqs.get_queue_url(QueueName=name)["QueueUrl"], url)
        pages = sqs.get_paginator("list_queues").paginate(PaginationConfig={"PageSize": 1})
        self.assertLessEqual({url, self.url}, set(pages.search("QueueUrls")))

        sqs.tag_queue(QueueUrl=url, Tags={"team": "billing"})
        sqs.untag_queue(QueueUrl=url, TagKeys=["stage"])
        self.assertEqual(sqs.list_queue_tags(QueueUrl=url)["Tags"], {"team": "billing"})

        changes = {"VisibilityTimeout": "0", "DelaySeconds": "7", "MessageRetentionPeriod": "600", "KmsMasterKeyId": "alias/aws/sqs"}
        sqs.set_queue_attributes(QueueUrl=url, Attributes=changes)
        self.assertLessEqual(changes.items(), queue_attributes(url).items())

        sqs.delete_queue(QueueUrl=url)
        self.assertRaises(sqs.exceptions.QueueDoesNotExist, sqs.get_queue_url, QueueName=name)

    def test_message_attributes(self):
        body = '<a href="x">&amp; 你好 😀\r\n+%20'
        sent = sqs.send_message(QueueUrl=self.url, MessageBody=body, MessageAttributes=ATTRIBUTES)
        [message] = self.receive(self.url)
        self.assertEqual(message["MessageId"], sent["MessageId"])
        self.assertEqual(message["Body"], body)
        self.assertEqual(message["MD5OfBody"], hashlib.md5(body.encode()).hexdigest())
        self.assertEqual(message["MessageAttributes"], ATTRIBUTES)
        self.assertEqual(sent["MD5OfMessageAttributes"], attributes_digest(ATTRIBUTES))
        self.assertEqual(message["MD5OfMessageAttributes"], attributes_digest(ATTRIBUTES))
        self.assertAlmostEqual(int(message["Attributes"]["SentTimestamp"]) / 1000, time.time(), delta=120)
        self.assertTrue(message["Attributes"]["SenderId"])

    def test_batches(self):
        entries = [{"Id": str(i), "MessageBody": str(i), "MessageAttributes": ATTRIBUTES} for i in range(8)]
        entries += [{"Id": "delayed", "MessageBody": "later", "DelaySeconds": 900}, {"Id": "invalid", "MessageBody": "\0"}]
        sent = sqs.send_message_batch(QueueUrl=self.url, Entries=entries)
        self.assertEqual([(e["Id"], e["Code"]) for e in sent["Failed"]], [("invalid", "InvalidMessageContents")])

        messages = self.receive(self.url, 8)
        self.assertEqual([m["MessageAttributes"] for m in messages], [ATTRIBUTES] * 8)
        releases = [{"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"], "VisibilityTimeout": 0} for m in messages]
        self.assertEqual(len(sqs.change_message_visibility_batch(QueueUrl=self.url, Entries=releases)["Successful"]), 8)

        deletes = [{"Id": m["Body"], "ReceiptHandle": m["ReceiptHandle"]} for m in self.receive(self.url, 8)]
        deleted = sqs.delete_message_batch(QueueUrl=self.url, Entries=deletes + [{"Id": "invalid", "ReceiptHandle": "no handle"}])
        self.assertCountEqual([e["Id"] for e in deleted["Successful"]], "01234567")
        self.assertEqual([(e["Id"], e["Code"]) for e in deleted["Failed"]], [("invalid", "ReceiptHandleIsInvalid")])
        self.await_counts(self.url, delayed=1)

    def test_delete_after_the_visibility_timeout(self):
        sqs.send_message(QueueUrl=self.url, MessageBody="slow")
        [message] = self.receive(self.url)
        sqs.change_message_visibility(QueueUrl=self.url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=1)
        self.await_counts(self.url, visible=1)
        for _ in range(2):  # a repeated delete succeeds too
            sqs.delete_message(QueueUrl=self.url, ReceiptHandle=message["ReceiptHandle"])
            self.await_counts(self.url)

    def test_visibility_timeout_zero(self):
        sqs.send_message(QueueUrl=self.url, MessageBody="again")
        for count in "1", "2":
            [message] = self.receive(self.url, VisibilityTimeout=0)
            self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], count)
        sqs.delete_message(QueueUrl=self.url, ReceiptHandle=message["ReceiptHandle"])
        self.await_counts(self.url)

    def test_queue_delay_and_purge(self):
        url = create("delayed", DelaySeconds="900")
        sqs.send_message(QueueUrl=url, MessageBody="later")
        sqs.send_message(QueueUrl=url, MessageBody="now", DelaySeconds=0)
        self.await_counts(url, visible=1, delayed=1)
        sqs.purge_queue(QueueUrl=url)
        self.await_counts(url)

    def test_dead_letters(self):
        policy = {"deadLetterTargetArn": queue_attributes(self.url)["QueueArn"], "maxReceiveCount": 1}
        source = create("source", RedrivePolicy=json.dumps(policy))
        self.assertEqual(sqs.list_dead_letter_source_queues(QueueUrl=self.url)["queueUrls"], [source])
        sqs.send_message(QueueUrl=source, MessageBody="fails", MessageAttributes=ATTRIBUTES)
        self.receive(source, VisibilityTimeout=1)
        [message] = self.receive(self.url)
        self.assertEqual((message["Body"], message["MessageAttributes"]), ("fails", ATTRIBUTES))

    def test_exception_types(self):
        errors, entry = sqs.exceptions, {"Id": "a", "MessageBody": "a"}
        self.assertRaises(errors.QueueDoesNotExist, sqs.send_message, QueueUrl=self.url + "-missing", MessageBody="a")
        self.assertRaises(errors.QueueNameExists, create, self.name, VisibilityTimeout="5")
        self.assertRaises(errors.InvalidAttributeName, sqs.get_queue_attributes, QueueUrl=self.url, AttributeNames=["Colour"])
        self.assertRaises(errors.InvalidMessageContents, sqs.send_message, QueueUrl=self.url, MessageBody="\0")
        self.assertRaises(errors.ReceiptHandleIsInvalid, sqs.delete_message, QueueUrl=self.url, ReceiptHandle="no handle")
        self.assertRaises(errors.EmptyBatchRequest, sqs.send_message_batch, QueueUrl=self.url, Entries=[])
        self.assertRaises(errors.BatchEntryIdsNotDistinct, sqs.send_message_batch, QueueUrl=self.url, Entries=[entry, entry])
        eleven = [{**entry, "Id": str(i)} for i in range(11)]
        self.assertRaises(errors.TooManyEntriesInBatchRequest, sqs.send_message_batch, QueueUrl=self.url, Entries=eleven)
        self.await_counts(self.url)

    def test_wrong_key(self):
        client = boto3.client("sqs", endpoint_url=ENDPOINT, aws_access_key_id=os.environ["AWS_ACCESS_KEY_ID"], aws_secret_access_key="wrong")
        self.assertRaisesRegex(ClientError, r"\(SignatureDoesNotMatch\)", client.list_queues)


if __name__ == "__main__":
    unittest.main()
