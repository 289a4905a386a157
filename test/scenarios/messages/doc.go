// Package messages tests queues, topics, deliveries, jobs and relocations on whole nodes.
package messages
