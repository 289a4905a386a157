package converge

import (
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// The model has two sites and one topic with two subscriptions, of which the first exists at the start. Next, After and
// KnowledgeOf are real. The metadata, the shards and the two streams between the sites are reduced to their rules.
// There are no tasks, so comparison alone must converge. Every shard has acknowledged messages, and transfers one as
// soon as it is opened or promoted.

const (
	maxFailovers = 2
	epochSize    = 32 // versions and transfer numbers of one failover epoch
)

var (
	errLoss     = errors.New("acknowledged messages of a surviving subscription are dropped")
	errRepeat   = errors.New("a transfer number repeats")
	errDiverged = errors.New("the shards never agree with the metadata")
)

// settings are those of a record or a shard. The version is 0 if that does not exist.
type settings struct{ version, value uint8 }

func (s settings) spec() *api.OpenShard {
	if s.version == 0 {
		return nil
	}
	attributes := api.ShardAttributes{MsgRetention: time.Duration(s.value) * time.Second}
	return &api.OpenShard{Version: uint64(s.version), Attributes: attributes, Subscriber: new(api.Subscriber)}
}

func settingsOf(c *api.OpenShard) settings {
	return settings{uint8(c.Version), uint8(c.Attributes.MsgRetention / time.Second)}
}

// metadata is what the metadata stream copies.
type metadata struct {
	records      [2]settings
	knownID      [2]bool
	term, number uint8 // meta.MetadataVersion
}

// topic is what the mirror's stream copies.
type topic struct {
	shards [2]settings
	stored uint8 // api.ReplicationPosition.Messages
}

type site struct {
	metadata
	topic
	tombstone                [2]bool
	follower                 bool
	ownerSince, peerFailover uint8
}

func (s site) IsMetadataFollower() bool { return s.follower }

func (s site) Sites() *api.Sites {
	failover := &api.Switch{SwitchID: api.SwitchID(s.peerFailover)}
	return &api.Sites{Other: api.Site{Number: 2}, OwnerSince: api.SwitchID(s.ownerSince), PeerFailover: failover}
}

func (s site) GlobalSync() meta.GlobalSyncState {
	return meta.GlobalSyncState{Version: meta.MetadataVersion{OwnerSince: api.SwitchID(s.term), Number: uint64(s.number)}}
}

// request is the last change of a client, whose calls may arrive at any later time, or never.
type request struct {
	pending bool
	sub     uint8
	to      settings
}

type world struct {
	sites                  [2]site
	active, epoch, changes uint8
	request                request
	nextTransfer           [2]uint8 // the subscribed queues discard lower numbers
}

func firstWorld() world {
	s := site{knownID: [2]bool{true}, number: 1, stored: 1}
	s.records[0].version, s.shards[0].version = 1, 1
	w := world{sites: [2]site{s, s}, nextTransfer: [2]uint8{1}}
	w.sites[1].follower = true
	return w
}

// change creates, changes or deletes a subscription at a site that believes that it owns the metadata.
func (w *world) change(at, sub uint8, deletes bool) {
	s := &w.sites[at]
	exists, unused := s.records[sub].version != 0, !w.sites[0].knownID[sub] && !w.sites[1].knownID[sub]
	if s.follower || (!exists && (deletes || !unused)) {
		return
	}
	s.records[sub] = settings{s.records[sub].version + 1, 1 - s.records[sub].value}
	if deletes {
		s.records[sub] = settings{}
	}
	s.knownID[sub] = true
	s.number++
	w.changes++
	w.request = request{true, sub, s.records[sub]}
}

// copyMetadata is one round of metasync at a site. With restores, the site was out of contact.
func (w *world) copyMetadata(at uint8, restores bool) {
	s, peer := &w.sites[at], &w.sites[1-at]
	if peer.ownerSince > s.ownerSince {
		s.ownerSince, s.follower = peer.ownerSince, true
		return
	}
	if !s.follower {
		return
	}
	for sub, record := range s.records {
		offers := !peer.knownID[sub] || (restores && at == w.active)
		if offers && record.version != 0 && peer.records[sub].version == 0 {
			peer.records[sub], peer.knownID[sub] = record, true
			peer.number++
			return
		}
	}
	s.metadata = peer.metadata
}

func (w *world) copyAllMetadata() {
	for before := (world{}); before != *w; {
		before = *w
		w.copyMetadata(0, false)
		w.copyMetadata(1, false)
	}
}

func (w *world) copyTopic() {
	mirror := &w.sites[1-w.active]
	mirror.topic = w.sites[w.active].topic
	for sub, shard := range mirror.shards {
		mirror.tombstone[sub] = mirror.tombstone[sub] && shard.version == 0
	}
}

// failOver promotes the topic by force. With all, the site also takes the metadata.
func (w *world) failOver(to uint8, all bool) {
	if w.epoch == maxFailovers {
		return
	}
	w.epoch++
	w.active, w.sites[1-to].peerFailover = to, w.epoch
	s := &w.sites[to]
	if all {
		s.follower, s.ownerSince, s.term = false, w.epoch, w.epoch
		s.number++
	}
	for sub := range s.shards {
		if s.shards[sub].version != 0 {
			w.nextTransfer[sub] = w.epoch*epochSize + 1
		}
		if all && s.records[sub].version != 0 {
			s.records[sub].version = w.epoch * epochSize
		}
	}
}

// rules has the parts that the tests replace with deliberate bugs.
type rules struct {
	next         func(Record, Actual) Step
	skipTransfer bool // api.OpenShard.SkipTransfers
}

// apply executes a call at the active site.
func (r rules) apply(w *world, sub uint8, call api.Call) error {
	s := &w.sites[w.active]
	shard := &s.shards[sub]
	switch c := call.(type) {
	case *api.DropShard:
		*shard, s.tombstone[sub] = settings{}, true
	case *api.SetShard:
		if shard.version == 0 {
			return api.ErrQueueNotExist
		}
		if uint8(c.Version) > shard.version {
			*shard = settingsOf((*api.OpenShard)(c))
		}
	case *api.OpenShard:
		if shard.version != 0 {
			return nil
		}
		if s.tombstone[sub] && !c.Reopen {
			return api.ErrQueueNotExist
		}
		first := w.epoch * epochSize
		if r.skipTransfer {
			first += s.stored
		}
		if first < w.nextTransfer[sub] {
			return errRepeat
		}
		*shard, s.tombstone[sub], w.nextTransfer[sub] = settingsOf(c), false, first+1
		s.stored++
	}
	return nil
}

// run executes the decisions for a shard, and returns the last one.
func (r rules) run(w *world, sub uint8, record Record, actual Actual) (step Step, err error) {
	for range maxCalls {
		step = r.next(record, actual)
		if step.Call == nil || err != nil {
			return step, err
		}
		actual, err = After(record.Request(step.Call), r.apply(w, sub, step.Call))
	}
	return step, errDiverged
}

// deliver lets the calls of the last request arrive. A site refuses the drop of a subscription that it lists.
func (r rules) deliver(w *world) error {
	q := w.request
	w.request = request{}
	drops := q.to.version == 0
	if !q.pending || (drops && w.sites[w.active].records[q.sub].version != 0) {
		return nil
	}
	_, err := r.run(w, q.sub, Record{Spec: q.to.spec(), DropRequested: drops}, Actual{})
	return err
}

// compare is the controller's comparison of one shard. With connected, the other site reports its version.
func (r rules) compare(w *world, at, sub uint8, connected bool) (err error) {
	s, actual := &w.sites[at], Actual{Presence: Missing}
	if s.shards[sub] == s.records[sub] { // the digests are equal
		return nil
	}
	if spec := s.shards[sub].spec(); spec != nil {
		actual = having(0, *spec)
		actual.Subscription = true
	}
	var peer meta.MetadataVersion
	if connected {
		peer = w.sites[1-at].GlobalSync().Version
	}
	record := Record{Spec: s.records[sub].spec(), Knowledge: KnowledgeOf(*s, peer)}
	record.Deleted = record.Spec == nil && s.knownID[sub]
	step := r.next(record, actual)
	if at == w.active && step.Call != nil { // a mirror refuses all calls
		final := *w
		final.copyAllMetadata()
		if step.Call.Kind() == api.KindDropShard && final.sites[at].records[sub].version != 0 {
			return errLoss
		}
		step, err = r.run(w, sub, record, actual)
	}
	if step.Advance != 0 {
		s.records[sub].version = uint8(step.Advance) + 1
		s.number++
	}
	return err
}

// converges checks that three rounds without faults make all records and shards equal.
func (r rules) converges(w world) error {
	for range 3 {
		w.copyAllMetadata()
		for i := range uint8(4) {
			if err := r.compare(&w, i/2, i%2, true); err != nil {
				return err
			}
			w.copyTopic()
		}
		if a, b := w.sites[0], w.sites[1]; a.records == b.records && a.shards == a.records {
			return nil
		}
	}
	return errDiverged
}

type event struct {
	name string
	do   func(*world) error
}

func (r rules) events() []event {
	list := []event{{"the request arrives", r.deliver}}
	add := func(do func(*world), format string, args ...any) {
		list = append(list, event{fmt.Sprintf(format, args...), func(w *world) error { do(w); return nil }})
	}
	add((*world).copyTopic, "the mirror catches up")
	for at := range uint8(2) {
		for _, flag := range []bool{false, true} {
			add(func(w *world) { w.copyMetadata(at, flag) }, "site %d copies the metadata (restores: %t)", at, flag)
			add(func(w *world) { w.failOver(at, flag) }, "failover to site %d (all: %t)", at, flag)
			for sub := range uint8(2) {
				add(func(w *world) { w.change(at, sub, flag) }, "site %d changes subscription %d (deletes: %t)", at, sub, flag)
				name := fmt.Sprintf("site %d compares subscription %d (connected: %t)", at, sub, flag)
				list = append(list, event{name, func(w *world) error { return r.compare(w, at, sub, flag) }})
			}
		}
	}
	return list
}
