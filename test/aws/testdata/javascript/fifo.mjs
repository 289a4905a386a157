// Sends messages to a FIFO queue, and processes them with three instances of sqs-consumer. The first attempt at some batches fails.

import { appendFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

import { SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

const groups = Number(process.env.GROUP_COUNT);
const perGroup = Number(process.env.MESSAGES_PER_GROUP);

const sqs = new SQS({ endpoint: process.env.AWS_ENDPOINT_URL });
const { QueueUrl } = await sqs.createQueue({ QueueName: "order.fifo", Attributes: { FifoQueue: "true", VisibilityTimeout: "600" } });
for (let number = 0; number < perGroup; number++) {
  const Entries = Array.from({ length: groups }, (_, group) => ({
    Id: `${group}`,
    MessageGroupId: `${group}`,
    MessageDeduplicationId: `${group}-${number}`,
    MessageBody: `${group} ${number}`,
  }));
  await sqs.sendMessageBatch({ QueueUrl, Entries });
}

// handleMessage would run the messages of a batch in parallel, and so lose their order.
async function handleMessageBatch(messages) {
  if (messages.some(({ Body, Attributes }) => Body.endsWith(" 7") && Attributes.ApproximateReceiveCount === "1")) {
    throw new Error("the first attempt fails");
  }
  for (const { Body } of messages) {
    await setTimeout(Math.random() * 5); // lets another consumer overtake this one, if it has a message of the same group
    appendFileSync("completed", `${Body}\n`);
  }
  return messages;
}

let remaining = groups * perGroup;
const consumers = Array.from({ length: 3 }, () =>
  Consumer.create({
    sqs,
    queueUrl: QueueUrl,
    batchSize: 3,
    terminateVisibilityTimeout: true,
    messageSystemAttributeNames: ["ApproximateReceiveCount"],
    handleMessageBatch,
  }),
);
for (const consumer of consumers) {
  consumer.on("error", (error) => {
    if (!error.message.includes("the first attempt fails")) {
      throw error;
    }
  });
  consumer.on("message_processed", () => {
    if (--remaining === 0) {
      process.exit();
    }
  });
  consumer.start();
}
