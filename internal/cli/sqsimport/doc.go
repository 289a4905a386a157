// Package sqsimport does the work of cmq import sqs. It copies queue definitions from an SQS endpoint, the source, to cmq's SQS front end,
// the destination, and then moves the messages. NewPlan only reads; Plan.Run makes the changes.
//
// These rules make it safe to interrupt an import and to repeat it:
//
//  1. A message is deleted at the source only after the destination has acknowledged it. A failure between the two steps duplicates the
//     message, and never loses it.
//  2. Messages are received from a queue only if the destination has another queue with the same name and definition.
//  3. The definition of an existing queue is never changed, and no queue is deleted.
//  4. An import keeps no state. Each run compares the two sides again.
//  5. A message of a FIFO queue is sent only after the destination has acknowledged all earlier messages of its group.
package sqsimport
