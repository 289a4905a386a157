// Package sqsimport does the work of cmq import sqs. It copies the definitions of queues, topics and subscriptions from SQS and SNS, the
// source, to cmq's front ends for them, the destination, and then moves the messages. NewPlan only reads; Plan.Create and
// Plan.Move make the changes.
//
// These rules make it safe to interrupt an import and to repeat it:
//
//  1. A message is deleted at the source only after the destination has acknowledged it. A failure between the two steps duplicates the
//     message, and never loses it.
//  2. Messages are received from a queue only if the destination has another queue with the same name and behavior, and no refusal can be
//     foreseen. Each receive counts toward maxReceiveCount, so a useless receive can dead-letter a good message at the source.
//  3. An existing definition is never changed, and none is deleted.
//  4. An import keeps no state. Each run compares the two sides again.
//  5. A message of a FIFO queue is sent only after the destination has acknowledged all earlier messages of its group.
//  6. A queue counts as empty only after it has returned no message, and its counters have been 0, for all of Config.Wait.
//  7. A relay (Config.Follow) accepts the settings that cmq has, despite rule 2, and never gives up a queue or a message.
package sqsimport
