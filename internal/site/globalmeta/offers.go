package globalmeta

import (
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Offers lists the queues, topics and subscriptions that the local view has and the owner has never seen, preceded by the accounts
// that they need. This site created them after the other site had taken the ownership by force.
//
// Each record is adjusted to fit the owner's metadata. If its name is in use there, the site number is appended. A subscription
// follows its queue to the new name. A reference to a dead-letter queue that is gone is removed.
func Offers(local, owner View, site api.SiteID) []meta.GlobalRecord {
	list := offer(local, owner, site, owner.neverSaw)
	for _, e := range local.differing(owner, owner.lacksShard) {
		list = append(list, e.GlobalRecord)
	}
	return list
}

// lacksShard reports whether an entry of another view is a queue that v has too, but without one of its shards. The
// owner takes only those shards from such a record.
func (v View) lacksShard(e *entry) bool {
	q, ok := e.Value.(*api.Queue)
	if !ok || v.get(e.key) == nil {
		return false
	}
	return len(q.ShardsMissingFrom(v.get(e.key).Value.(*api.Queue))) > 0
}

// offer returns the wanted entries of the local view, adjusted to fit the owner's metadata.
func offer(local, owner View, site api.SiteID, wanted func(*entry) bool) []meta.GlobalRecord {
	missed := local.differing(owner, wanted)
	if len(missed) == 0 {
		return nil
	}
	o := offering{local: local, owner: owner, site: site, wanted: wanted, localNames: local.names(), ownerNames: owner.names()}
	o.offered, o.renamed = map[string]meta.GlobalRecord{}, map[string]string{}
	for e := range owner.all { // an interrupted offer may have delivered a queue without its subscription
		o.recordRename(e.GlobalRecord)
	}
	for _, e := range missed {
		o.addAccount(e.GlobalRecord)
		o.add(o.fixReferences(e.GlobalRecord))
	}
	return deadLetterQueuesFirst(o.list)
}

// offering is the state of one call of offer.
type offering struct {
	local, owner           View
	site                   api.SiteID
	wanted                 func(*entry) bool
	localNames, ownerNames map[string]bool // names in use
	offered                map[string]meta.GlobalRecord
	renamed                map[string]string // a queue's name at the owner, by its account and local name
	list                   []meta.GlobalRecord
}

// add appends a record to the list, and renames it if its name is in use at the owner.
func (o *offering) add(x meta.GlobalRecord) {
	scope, name := scopeOf(x)
	if o.ownerNames[scope+api.FoldName(name)] {
		free, base, ending := name, name, ""
		if api.HasFIFOSuffix(name) { // it is valid only at the end of a name
			base, ending = name[:len(name)-len(api.FIFOSuffix)], api.FIFOSuffix
		}
		for n := 1; o.ownerNames[scope+api.FoldName(free)] || o.localNames[scope+api.FoldName(free)]; n++ {
			suffix := strings.TrimSuffix(fmt.Sprintf("-site%d-%d", o.site, n), "-1") + ending
			free = base[:min(len(base), api.MaxNameLength-len(suffix))] + suffix
		}
		x, o.localNames[scope+api.FoldName(free)] = withName(x, free), true
	}
	o.recordRename(x)
	o.offered[x.Key()], o.list = x, append(o.list, x)
}

// addAccount offers the account of a queue or topic, if the metadata owner does not have it.
func (o *offering) addAccount(x meta.GlobalRecord) {
	account := &api.Account{}
	switch v := x.Value.(type) {
	case *api.Queue:
		account.Number = v.Owner
	case *api.Topic:
		account.Number = v.Owner
	}
	key := meta.GlobalRecord{Value: account}.Key()
	if _, done := o.offered[key]; !done && o.local.get(key) != nil && o.owner.get(key) == nil && account.Number != api.FirstAccount {
		o.add(o.local.get(key).GlobalRecord)
	}
}

// fixReferences changes a record so that it refers only to records that the owner has or is being offered.
func (o *offering) fixReferences(x meta.GlobalRecord) meta.GlobalRecord {
	if id := deadLetterOf(x); id != 0 && !o.canBeDeadLetterQueue(id) {
		x = Modify(withoutDeadLetter(x), func(q *api.Queue) { q.Version++ })
		x = Modify(x, func(s *api.Subscription) { s.Version++ })
	}
	if sub, ok := x.Value.(*api.Subscription); ok {
		key := meta.GlobalRecord{Value: &api.Topic{ID: sub.Topic}}.Key()
		if topic, ok := o.offered[key]; ok {
			x.Topic = nameOf(topic)
		} else if o.owner.get(key) != nil {
			x.Topic = nameOf(o.owner.get(key).GlobalRecord)
		}
		if arn := sub.SNS.TopicARN; arn != "" && sub.Account() == sub.Owner && !strings.HasSuffix(arn, ":"+x.Topic) { // envelopes must name the renamed topic
			arn = arn[:strings.LastIndexByte(arn, ':')+1] + x.Topic
			x = Modify(x, func(s *api.Subscription) { s.SNS.TopicARN, s.Version = arn, s.Version+1 })
		}
		if name := o.renamed[sub.Account()+"/"+api.FoldName(sub.QueueName())]; name != "" && sub.Protocol == api.ProtocolQueue {
			name = strings.TrimSuffix(sub.Endpoint, sub.QueueName()) + name
			x = Modify(x, func(s *api.Subscription) { s.Endpoint, s.Version = name, s.Version+1 })
		}
	}
	return x
}

// recordRename remembers the name of a local queue if the queue has, or will get, a different name at the owner.
func (o *offering) recordRename(atOwner meta.GlobalRecord) {
	q, ok := atOwner.Value.(*api.Queue)
	if !ok {
		return
	}
	if local := o.local.get(atOwner.Key()); local != nil && nameOf(local.GlobalRecord) != q.Name {
		o.renamed[q.Owner+"/"+api.FoldName(nameOf(local.GlobalRecord))] = q.Name
	}
}

// canBeDeadLetterQueue reports whether a local dead-letter queue can also be a dead-letter queue at the owner.
func (o *offering) canBeDeadLetterQueue(id api.QueueID) bool {
	x := meta.GlobalRecord{Value: &api.Queue{ID: id}}
	if !o.owner.has(x) {
		return o.wanted(o.local.get(x.Key()))
	}
	q := o.owner.get(x.Key()).Value.(*api.Queue)
	wasChain := o.local.get(x.Key()) != nil && deadLetterOf(o.local.get(x.Key()).GlobalRecord) != 0 // so the level allows chains
	return (q.Attributes.DeadLetter.Queue == 0 || wasChain) && !q.Attributes.Transaction.On
}

// names returns all names in use, each prefixed with its scope.
func (v View) names() map[string]bool {
	taken := map[string]bool{}
	for e := range v.all {
		scope, name := scopeOf(e.GlobalRecord)
		taken[scope+api.FoldName(name)] = true
	}
	return taken
}

// scopeOf returns the name of a record, and the scope within which that name is unique.
func scopeOf(x meta.GlobalRecord) (scope, name string) {
	switch v := x.Value.(type) {
	case *api.Account:
		return "account/", v.Name
	case *api.Queue:
		return "queue/" + v.Owner + "/", v.Name
	case *api.Topic:
		return "topic/" + v.Owner + "/", v.Name
	case *api.Subscription:
		return v.Topic.String() + "/", v.Name
	case *api.Sharing:
		if v.Topic {
			return "topic/" + v.With + "/", v.As
		}
		return "queue/" + v.With + "/", v.As
	}
	return "", ""
}
