// Uses the SQS extensions of the queue "extended", on a server whose clock the command cmq advances.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";

import { SQS } from "@aws-sdk/client-sqs";

const day = 24 * 3600;

const sqs = new SQS({ endpoint: process.env.AWS_ENDPOINT_URL });
const { QueueUrl } = await sqs.getQueueUrl({ QueueName: "extended" });

const advance = (seconds) => execFileSync("cmq", ["dev", "advance", `${seconds}s`]);
const bodies = (messages) => messages.map(({ Body }) => Body);

async function take(MaxNumberOfMessages) {
  const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages, MessageAttributeNames: ["All"] });
  for (const { ReceiptHandle } of Messages) {
    await sqs.deleteMessage({ QueueUrl, ReceiptHandle });
  }
  return Messages;
}

async function sendBatch(Entries) {
  const { Successful, Failed = [] } = await sqs.sendMessageBatch({ QueueUrl, Entries });
  assert.deepEqual(Failed, []);
  return Successful;
}

await sqs.sendMessage({ QueueUrl, MessageBody: "coupon", DelaySeconds: 90 * day });
advance(90 * day - 3600);
assert.deepEqual(await take(10), []);
advance(3601);
assert.deepEqual(bodies(await take(10)), ["coupon"]);
console.log("a delay of 90 days arrives");

const invoice = { MessageBody: "invoice", MessageDeduplicationId: "17" };
const first = await sqs.sendMessage({ QueueUrl, ...invoice });
const [second] = await sendBatch([{ Id: "a", ...invoice }]);
assert.equal(second.MessageId, first.MessageId);
assert.deepEqual(bodies(await take(10)), ["invoice"]);
console.log("a repeated id is stored once");

for (let batch = 0; batch < 5; batch++) {
  await sendBatch(Array.from({ length: 10 }, (_, i) => ({ Id: `${i}`, MessageBody: "backlog" })));
}
const MessageAttributes = { "cmq.priority": { DataType: "String", StringValue: "urgent" } };
await sqs.sendMessage({ QueueUrl, MessageBody: "alert", MessageAttributes });
// Urgent messages get at least every second delivery.
const alert = (await take(2)).find(({ Body }) => Body === "alert");
assert.deepEqual(alert?.MessageAttributes, MessageAttributes);
console.log("an urgent message overtakes a backlog");
