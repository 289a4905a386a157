package engine

import (
	"github.com/opencmq/cmq/internal/core/broker"
)

// keepalive decides when an idle leader must write an entry.
type keepalive struct {
	*replicaState
	alarms *alarms
	write  func() // queues an entry whose content does not matter
	next   alarm
}

// watchLog ensures that the log gets an entry at least every broker.KeepAliveInterval while messages are ageing. The broker treats a longer
// gap as downtime, which does not count for retention.
func (k *keepalive) watchLog() {
	if k.cfg.NoDowntime {
		return
	}
	if at := k.b.Time() + broker.KeepAliveInterval; !k.next.dueBy(at) {
		k.watchLogAt(at)
	}
}

func (k *keepalive) watchLogAt(at int64) { k.alarms.move(&k.next, at, k.onLogSilent) }

// onLogSilent writes a keepalive entry if one is due. Every shard with messages has an alarm for the expiry of its first message. So
// if there is no alarm, or the earliest is further away than the longest retention, no message is ageing and no entry is needed.
func (k *keepalive) onLogSilent(now int64) {
	over := k.alarms.next()
	switch at := k.b.Time() + broker.KeepAliveInterval; {
	case at > now:
		k.watchLogAt(at)
	case over == 0:
	case over-broker.MaxRetention > now:
		k.watchLogAt(over - broker.MaxRetention)
	default:
		k.write()
		k.watchLogAt(now + broker.KeepAliveInterval) // the entry may fail to commit
	}
}
