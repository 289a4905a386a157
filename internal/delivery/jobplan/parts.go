package jobplan

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// A job has a part in each shard of its queue, and each part has its own Run. A Run advances only its own part, but it
// reads the others, so that the job acts on the queue as a whole:
//
//   - With a rate, the parts scan one after the other, in the order of their shards. Each part then uses the whole rate.
//   - A part keeps running until all parts have scanned their shards. A shard counts returning dead letters only while its part runs, and
//     dead letters may return to any active shard.
//   - A shard that the queue gets during the job is given a part that takes no messages, for the same reason.
//   - If a part is cancelled, stops or fails, the other parts do so too.

const (
	// pollPerShard, times the number of shards, is the pause of a part that waits for other parts.
	pollPerShard = 50 * time.Millisecond
	// startTimeout is how long a part waits for the router to start the job in the other shards. That router may have crashed.
	startTimeout = 10 * time.Second
)

// otherParts is what a Run knows about the parts of its job in other shards.
type otherParts struct {
	shards []api.Shard     // of the queue, at the last reading
	unread []api.Shard     // still to be read in this round
	list   []api.JobStatus // the parts that were read
	pages  int             // pages that may be processed before the next round, so that a page costs one read on average
	waited time.Duration   // time spent waiting for parts that have not started
}

// readParts begins to read the other parts.
func (r *Run) readParts() Step {
	o := &r.others
	o.shards = r.Shards()
	if len(o.shards) == 0 {
		return r.fail(errUnknown)
	}
	o.list, o.pages = nil, 0
	o.unread = slices.DeleteFunc(slices.Clone(o.shards), func(s api.Shard) bool { return s.ID == r.Shard })
	return r.readNextPart()
}

func (r *Run) readNextPart() Step {
	o := &r.others
	if len(o.unread) == 0 {
		o.pages = len(o.list)
		return r.decide()
	}
	return r.askOther(&api.Job{})
}

// askOther sends a call to the next unread shard.
func (r *Run) askOther(call *api.Job) Step {
	r.phase = reading
	shard := r.others.unread[0]
	return Step{Set: shard.Set, Request: api.Request{Shard: shard.ID, Call: call}}
}

// partRead processes the reply with the newest job of another shard.
func (r *Run) partRead(reply *api.Reply) Step {
	part, err := api.ReadPayload[api.JobStatus](reply.Payload)
	if err != nil {
		return r.fail(err)
	}
	o, order := &r.others, r.status.Spec
	// An order that a node of release 0.2.0 has written lists no shards.
	added := len(order.Shards) > 0 && !slices.Contains(order.Shards, o.unread[0].ID)
	idle := part.ID == 0 || part.State.Over() && part.Leaving == 0
	switch {
	case part.ID == r.status.ID:
		o.list = append(o.list, part)
	case added && idle && !order.Delete:
		order.Shards, order.Filter.Until = api.ShardIDs(o.shards), beforeAnyMessage
		return r.askOther(&api.Job{ID: r.status.ID, Spec: &order})
	}
	o.unread = o.unread[1:]
	return r.readNextPart()
}

// beforeAnyMessage is a value of api.Peek.Until that matches no message.
const beforeAnyMessage = 1

// aborted returns the state of a part that was cancelled, has stopped or has failed, or 0 if there is no such part.
func (o *otherParts) aborted() api.JobState {
	for i := range o.list {
		if state := o.list[i].State; state.Over() && state != api.JobDone {
			return state
		}
	}
	return 0
}

// scans reports whether a part still has messages to look at.
func scans(part api.JobStatus) bool { return !part.State.Over() && !part.Scanned() }

// earlier lists the other parts whose turn comes before that of this part.
func (r *Run) earlier() []api.JobStatus {
	return slices.DeleteFunc(slices.Clone(r.others.list), func(part api.JobStatus) bool { return part.Shard > r.Shard })
}

// othersScan reports whether another part has messages to look at, or may still be started.
func (r *Run) othersScan() bool { return slices.ContainsFunc(r.others.list, scans) || r.awaitsParts() }

// awaitsParts reports whether another part may still be started.
func (r *Run) awaitsParts() bool {
	missing := func(id api.ShardID) bool { return id != r.Shard && r.others.partIn(id) == nil }
	return r.others.waited < startTimeout && slices.ContainsFunc(r.status.Spec.Shards, missing)
}

// partIn returns the part in another shard, or nil.
func (o *otherParts) partIn(shard api.ShardID) *api.JobStatus {
	i := slices.IndexFunc(o.list, func(part api.JobStatus) bool { return part.Shard == shard })
	if i < 0 {
		return nil
	}
	return &o.list[i]
}

// allParts returns the status of the whole job, as far as the Run knows it.
func (r *Run) allParts() api.JobStatus {
	all := r.status
	for i := range r.others.list {
		all.Add(&r.others.list[i])
	}
	return all
}

// tooManyReturned reports whether so many of the messages that the job moved have died again that the job must stop.
func (r *Run) tooManyReturned() bool {
	all := r.allParts()
	return !all.Spec.Delete && all.Returned >= minReturned && all.Returned*10 >= all.Processed
}

// waitForOthers pauses, and makes the Run read the other parts again afterwards.
func (r *Run) waitForOthers() Step {
	o := &r.others
	pause := time.Duration(len(o.shards)) * pollPerShard
	o.pages, o.waited = 0, o.waited+pause
	return Step{Wait: pause}
}
