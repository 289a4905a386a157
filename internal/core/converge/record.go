package converge

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Record is what a site's metadata says about a shard on one set.
type Record struct {
	Shard api.ShardID
	Spec  *api.OpenShard // nil: the metadata does not list the shard

	// Relocated means that the shard gets its state from a relocation. An empty shard would be a second owner.
	Relocated     bool
	Elsewhere     bool   // the queue or subscription exists, but has no such shard on this set
	Deleted       bool   // this site knows that the id was allocated, and nothing has it now
	DropRequested bool   // this site has committed or adopted the deletion, and the set has yet to confirm it
	Owner         string // the account, if DropRequested is set

	Knowledge
}

// Knowledge says how far a site can rely on its metadata.
type Knowledge struct {
	Complete    bool // no record can arrive from another site for a shard that was seen before
	MayBeUndone bool // a forced failover to the other site may have undone this site's deletions
	MayAdvance  bool // no site has a newer version of a record
	MayReopen   bool // the record is from a table that Run can synchronize, not from a request
}

// Site is the part of a meta.Table that KnowledgeOf needs.
type Site interface {
	Sites() *api.Sites
	GlobalSync() meta.GlobalSyncState
	IsMetadataFollower() bool
}

// KnowledgeOf judges a site's metadata. peer is the version of the other site's metadata, or zero if it is unknown.
// The caller must look at the shards first, then ask for that version, and then synchronize the table.
//
// A former owner offers its own records before it adopts any version of the new owner. So if both versions are from
// the present owner and this site's is not older, this site has every record that exists.
func KnowledgeOf(t Site, peer meta.MetadataVersion) Knowledge {
	sites, own := t.Sites(), t.GlobalSync().Version
	sameOwner := peer.Number != 0 && peer.OwnerSince == sites.OwnerSince && own.OwnerSince == sites.OwnerSince
	upToDate := !sites.Linked() || (sameOwner && !own.Before(peer))
	// The peer's last failover may hide an earlier one, so an owner is in doubt even if it covered only some queues.
	superseded := sites.OwnerSince > own.OwnerSince || (!t.IsMetadataFollower() && sites.PeerFailover.ID() > own.OwnerSince)
	return Knowledge{
		// Without a second site, only cmq recover leaves shards with unknown ids. They stay for the operator.
		Complete:    upToDate && (sites.Linked() || len(sites.Former) > 0),
		MayBeUndone: !upToDate && superseded,
		MayAdvance:  upToDate && !t.IsMetadataFollower(),
		MayReopen:   true,
	}
}

// Lookup returns the table's record of a shard on a set. For peer, see KnowledgeOf.
func Lookup(t *meta.Table, set api.SetID, id api.ShardID, peer meta.MetadataVersion) Record {
	r := Record{Shard: id, Deleted: t.Deleted(id), Knowledge: KnowledgeOf(t, peer)}
	if !t.Sites().Linked() && t.MayHaveLost(id) {
		r.Complete = false
	}
	task := t.Task(id)
	if task.Kind == meta.DropShard && task.Set == set {
		// A subscription's shard can return with its topic before its record does, and with the other site's messages.
		r.DropRequested, r.Owner = !r.MayBeUndone || t.TopicOfDeleted(id) == nil, task.Owner
		return r
	}
	spec, shards := t.WantedShards(id.Queue())
	for _, shard := range shards {
		if shard.ID == id && shard.Set == set {
			r.Spec = spec
			r.Relocated = task.Kind != meta.OpenShard && (shard.Epoch > 1 || t.Relocation(id.Queue()) != nil)
		}
	}
	r.Elsewhere = spec != nil && r.Spec == nil
	return r
}

// Request returns the request for a call of Next.
func (r *Record) Request(call api.Call) api.Request {
	req := api.Request{Shard: r.Shard, Call: call}
	if r.DropRequested {
		req.By = api.DeletedBy(r.Owner)
	}
	return req
}

// Assumed returns the state from which a task begins. A wrong assumption only costs a call.
func Assumed(kind meta.TaskKind) Actual {
	if kind == meta.OpenShard {
		return Actual{Presence: Missing}
	}
	return Actual{Presence: Unseen}
}
