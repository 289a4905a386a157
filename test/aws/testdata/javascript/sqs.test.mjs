// Tests of the AWS SDK for JavaScript and of sqs-consumer. The SDK checks the digest of each body that it sends or receives.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { BatchEntryIdsNotDistinct, QueueDoesNotExist, QueueNameExists, ReceiptHandleIsInvalid, SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

const sqs = new SQS({ endpoint: process.env.AWS_ENDPOINT_URL });
const options = { timeout: 120_000 };

async function create(QueueName) {
  const { QueueUrl } = await sqs.createQueue({ QueueName, Attributes: { VisibilityTimeout: "600" } });
  return QueueUrl;
}

// Polls until the queue has the given numbers of messages, or the test times out.
async function awaitCounts(t, QueueUrl, { visible = 0, inFlight = 0 }) {
  for (;;) {
    const { Attributes } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["All"] });
    if (Number(Attributes.ApproximateNumberOfMessages) === visible && Number(Attributes.ApproximateNumberOfMessagesNotVisible) === inFlight) {
      return;
    }
    await setTimeout(100, null, { signal: t.signal });
  }
}

// Starts a consumer that runs until the test ends. Returns the consumer, and an array that collects its errors.
function consume(t, settings) {
  const consumer = Consumer.create({ sqs, ...settings });
  const errors = [];
  consumer.on("error", (error) => errors.push(error));
  consumer.start();
  t.after(() => consumer.stop({ abort: true }));
  return { consumer, errors };
}

test("typed and binary attributes", options, async () => {
  const QueueUrl = await create("attributes");
  const MessageAttributes = {
    text: { DataType: "String", StringValue: "two\nlines 你好" },
    price: { DataType: "Number.float", StringValue: "12.5" },
    image: { DataType: "Binary", BinaryValue: Uint8Array.of(0, 255, 128) },
  };
  await sqs.sendMessage({ QueueUrl, MessageBody: "<你好 😀>", MessageAttributes });
  const { Messages } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20, MessageAttributeNames: ["All"] });
  assert.equal(Messages[0].Body, "<你好 😀>");
  assert.deepEqual(Messages[0].MessageAttributes, MessageAttributes);
});

test("delete after the visibility timeout", options, async (t) => {
  const QueueUrl = await create("late");
  await sqs.sendMessage({ QueueUrl, MessageBody: "slow" });
  const { Messages } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20, VisibilityTimeout: 1 });
  await awaitCounts(t, QueueUrl, { visible: 1 });
  await sqs.deleteMessage({ QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
  await awaitCounts(t, QueueUrl, {});
});

test("exception types", options, async () => {
  const QueueUrl = await create("errors");
  const entry = { Id: "a", MessageBody: "a" };
  await assert.rejects(sqs.getQueueUrl({ QueueName: "missing" }), QueueDoesNotExist);
  await assert.rejects(sqs.createQueue({ QueueName: "errors", Attributes: { VisibilityTimeout: "5" } }), QueueNameExists);
  await assert.rejects(sqs.deleteMessage({ QueueUrl, ReceiptHandle: "no handle" }), ReceiptHandleIsInvalid);
  await assert.rejects(sqs.sendMessageBatch({ QueueUrl, Entries: [entry, entry] }), BatchEntryIdsNotDistinct);
});

test("sqs-consumer handles and deletes batches", options, async (t) => {
  const QueueUrl = await create("batches");
  const sent = Array.from({ length: 30 }, (_, i) => String(i));
  for (let i = 0; i < sent.length; i += 10) {
    await sqs.sendMessageBatch({ QueueUrl, Entries: sent.slice(i, i + 10).map((body) => ({ Id: body, MessageBody: body })) });
  }
  const handled = [];
  const { errors } = consume(t, {
    queueUrl: QueueUrl,
    batchSize: 10,
    async handleMessageBatch(messages) {
      handled.push(...messages.map((message) => message.Body));
      return messages;
    },
  });
  await awaitCounts(t, QueueUrl, {});
  assert.deepEqual(handled.sort(), sent.sort());
  assert.deepEqual(errors, []);
});

test("sqs-consumer releases a message whose handler failed", options, async (t) => {
  const QueueUrl = await create("release");
  await sqs.sendMessage({ QueueUrl, MessageBody: "fails once" });
  const receiveCounts = [];
  const { errors } = consume(t, {
    queueUrl: QueueUrl,
    terminateVisibilityTimeout: true,
    messageSystemAttributeNames: ["ApproximateReceiveCount"],
    async handleMessage(message) {
      receiveCounts.push(message.Attributes.ApproximateReceiveCount);
      if (receiveCounts.length === 1) {
        throw new Error("the first attempt fails");
      }
      return message;
    },
  });
  await awaitCounts(t, QueueUrl, {});
  assert.deepEqual(receiveCounts, ["1", "2"]);
  assert.deepEqual(errors, []);
});

test("sqs-consumer extends the visibility timeout with heartbeats", options, async (t) => {
  const QueueUrl = await create("heartbeat");
  await sqs.sendMessage({ QueueUrl, MessageBody: "slow" });
  let competingReceive;
  const { consumer, errors } = consume(t, {
    queueUrl: QueueUrl,
    visibilityTimeout: 5,
    heartbeatInterval: 1,
    async handleMessage(message) {
      // Without heartbeats, this poll would receive the message after 5 s.
      competingReceive = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 8 });
      return message;
    },
  });
  await once(consumer, "message_processed", { signal: t.signal });
  assert.equal(competingReceive.Messages, undefined);
  assert.deepEqual(errors, []);
  await awaitCounts(t, QueueUrl, {});
});
