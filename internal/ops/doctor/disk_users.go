package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// adviceMoreSpace says how to get disk space. With fewer new nodes, every set would keep a replica on a full disk.
const adviceMoreSpace = "To add space, enlarge the disks, or add as many nodes as a replica set has replicas (3 by default). " +
	"Fewer new nodes gain almost nothing."

// adviceForFullSet is the same for every replica, so that the findings of all sets and nodes merge into one.
const adviceForFullSet = "Free disk space on the full nodes. cmq cluster status has an error for each of them."

// minBytesToPurge is the size below which a queue is listed only because its deliveries wait. It is often a dead-letter
// queue, and a purge of it would free next to nothing.
const minBytesToPurge = 1 << 20

// backupHoldsSpace is the finding for adminapi.Set.BackupHoldsSpace.
func backupHoldsSpace(subject string) Finding {
	return Finding{
		Level: Warning, Subject: subject, What: "a backup holds the space of deleted messages on a full disk",
		Means: "Deletes and purges free no space on this node until 30 s after the backup has copied the replica set.",
		Do:    "Wait for the backup. If sends are more urgent, stop it.",
	}
}

// judgeFullSetOfSite names the space that consumers and purges cannot free in a full set of a linked cluster. site covers
// all sets that the node leads.
func judgeFullSetOfSite(subject string, site *adminapi.SiteHealth, t *adminapi.Set) []Finding {
	if site == nil || !t.Leading || t.Full == 0 || t.Set == api.ControllerSet {
		return nil
	}
	f := Finding{Level: Warning, Subject: subject}
	other := site.Link.To
	switch {
	case site.Seeding > 0:
		f.What = fmt.Sprintf("the disks are full, and some queues or topics have no complete mirror at %s", other)
		f.Means = fmt.Sprintf("After a forced failover, the messages that only %s has also need space here.", other)
		f.Do = fmt.Sprintf("After a forced failover, run consumers and repeat cmq site reconcile --restore, "+
			"or add disk space. If %s is lost for good, unlink it; see docs/runbooks/site-rebuild.md.", other)
	case site.Active == 0:
		f.What = fmt.Sprintf("the full disks hold mirrors, whose messages may already be consumed at %s", other)
		f.Means = "With less than storage.hard_free_bytes free, a mirror frees nothing while its queue has a message " +
			"that the mirror lacks. If that is a waiting dead letter, neither consumers nor a purge help."
		f.Do = fmt.Sprintf("Before a purge, look at the queue and at cmq site status at %s. "+
			"If the queue is nearly empty, add disk space at this site.", other)
	default:
		return nil
	}
	return []Finding{f}
}

// judgeDiskUsers names what uses a set's full disks, and what frees each user's space. The advice names the account for each
// command: with the operator's own key, the command would empty that account's queue or subscription of the same name.
func judgeDiskUsers(subject string, users []adminapi.DiskUser) (list []Finding) {
	for _, u := range users {
		f := Finding{Level: Warning, Subject: subject}
		size := adminapi.Size(uint64(u.Bytes))
		if u.Topic != "" && u.Subscription == "" {
			f.What = fmt.Sprintf("the rewind window of topic %s (account %s) keeps about %s on a full disk; "+
				"messages: %d", u.Topic, u.Account, size, u.Rewindable)
			f.Means = "Deliveries do not free these messages. A message's space is freed " +
				"when it has left the window, and no subscription has it."
			f.Do = fmt.Sprintf("Shorten the window. To give all its messages up, "+
				"also those that a replay has yet to read, run with a key of account %s: cmq topic set %s --rewind 0s",
				u.Account, u.Topic)
			list = append(list, f)
			continue
		}
		if u.Subscription != "" {
			f.What = fmt.Sprintf("subscription %s of topic %s (account %s) keeps about %s on a full disk; messages: %d",
				u.Subscription, u.Topic, u.Account, size, u.Messages)
			f.Means = "The subscriptions of a topic share each message. Its space is freed when none of them has it."
			f.Do = adviceForSubscription(&u)
			list = append(list, f)
			continue
		}
		f.What = fmt.Sprintf("queue %s (account %s) keeps about %s on a full disk; "+
			"messages: %d, delayed: %d, rewindable: %d, prepared: %d",
			u.Queue, u.Account, size, u.Messages, u.Delayed, u.Rewindable, u.Prepared)
		f.Means = "A message's space is freed when it is deleted and cannot be rewound."
		if u.DeliveriesWait {
			f.Means = "Deliveries to this queue wait at their source, and can expire there. It gets a few at a time, " +
				"and with less than storage.hard_free_bytes free, only while it has a consumer."
		}
		f.Do = adviceForQueue(&u)
		list = append(list, f)
	}
	return list
}

// adviceForLeaving is for messages on a transfer list. They cannot be deleted, because their target may have them.
const adviceForLeaving = "Most of its messages are on their way to a dead-letter queue or another queue, and can be " +
	"deleted only there. Start a consumer of that queue, or free or add disk space."

// adviceForSubscription says what frees most of a subscription's space.
func adviceForSubscription(u *adminapi.DiskUser) string {
	switch waiting := u.Messages - u.Failed - u.Leaving; {
	case u.Leaving > max(waiting, u.Failed):
		return adviceForLeaving
	case u.Failed > waiting:
		return fmt.Sprintf("Most of its messages have failed. Repair its destination and redrive them "+
			"(cmq subscription redrive), or delete them with a key of account %s: "+
			"cmq subscription delete-messages %s %s", u.Account, u.Topic, u.Subscription)
	}
	return fmt.Sprintf("Resume the subscription, repair its endpoint, or consume its queue. "+
		"To delete the messages that wait for delivery, run with a key of account %s: "+
		"cmq subscription delete-messages %s %s --waiting", u.Account, u.Topic, u.Subscription)
}

// adviceForQueue says what frees most of a queue's space. It names no purge for a queue with prepared messages,
// because their transactions may have succeeded.
func adviceForQueue(u *adminapi.DiskUser) string {
	switch due := u.Messages - u.Delayed - u.Leaving; {
	case u.Leaving > max(due, u.Delayed, u.Prepared, u.Rewindable):
		return adviceForLeaving
	case u.Rewindable > max(due, u.Delayed, u.Prepared):
		return fmt.Sprintf("Consumers cannot free messages in the rewind window. To give them up, "+
			"run with a key of account %s: cmq queue set %s --rewind 0s", u.Account, u.Queue)
	case u.Prepared > u.Messages:
		return fmt.Sprintf("Consumers cannot free prepared messages. Start their producers, or commit or roll back each "+
			"with cmq queue decide. To list them, run with a key of account %s: cmq queue undecided %s --all", u.Account, u.Queue)
	case u.Prepared > 0:
		return fmt.Sprintf("Consumers free the messages that are due. A purge would also delete the prepared messages. "+
			"To list those, run with a key of account %s: cmq queue undecided %s --all", u.Account, u.Queue)
	case u.Delayed > due:
		return fmt.Sprintf("Consumers cannot free messages that are not due. To give all messages up, "+
			"run with a key of account %s: cmq queue clear %s", u.Account, u.Queue)
	case u.DeliveriesWait && u.Bytes < minBytesToPurge:
		return "Free or add disk space, or start a consumer of this queue. " +
			"To gain time, raise the retention of the topics and queues that pass messages to it."
	}
	return fmt.Sprintf("Start consumers, and check that they delete what they receive. To give all messages up, "+
		"run with a key of account %s: cmq queue clear %s", u.Account, u.Queue)
}
