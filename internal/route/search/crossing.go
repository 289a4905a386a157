package search

import (
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/expiry"
)

const (
	// linkDownTimeout is how long the link may be down before requests stop waiting for it or for a switchover.
	linkDownTimeout = 2 * time.Second
	// maxCrossingBackoff is the longest backoff between two rounds over both sites. It bounds what retrying adds to the pause of a
	// switchover.
	maxCrossingBackoff = 50 * time.Millisecond
	// maxCountedAttempt is how much of an attempt that may wait for messages counts towards the search's time limit.
	maxCountedAttempt = 200 * time.Millisecond
	// dropTimeout is how long to wait for a shard that was dropped at the other site to be dropped here too. That does not happen
	// while the link is paused.
	dropTimeout = time.Second
)

// Crosses reports whether a request is forwarded to the other site after this site has refused it with api.ErrOtherSite. Requests
// that a leader makes for its own background work are not, because the leader at the other site does that work. For an api.Spread,
// the router forwards only the refused shares. See also api.OpenShard.Reopen.
func Crosses(req api.Request) bool {
	switch req.Call.Kind() {
	case api.KindOpenShard:
		return !req.Call.(*api.OpenShard).Reopen
	case api.KindSetShard, api.KindDropShard:
		return true
	}
	return CrossesWithoutLeader(req)
}

// CrossesWithoutLeader reports whether a request may be sent to the other site although this site's set was not reached. A change of
// the metadata may not, because the sets at both sites must get it.
func CrossesWithoutLeader(req api.Request) bool {
	kind := req.Call.Kind()
	return req.Shard != 0 && (fromClient(kind) || kind == api.KindStatus || kind == api.KindWatch || kind == api.KindTransfer)
}

// fromClient reports whether a client waits for the result of calls of this kind. A client cannot send a ChangeMessage by a queue's
// name, so api.Kind.ForClients leaves it out; a front end sends it to the message's shard on the client's behalf.
func fromClient(kind api.Kind) bool {
	switch kind {
	case api.KindChangeMessage, api.KindChangeFailed, api.KindReplay:
		return true
	case api.KindReplayPage: // only a resend is routed
		return true
	}
	return kind.ForClients()
}

// Crossing is the state of a request that is looking for the active site. The request goes to the other site first. While both sites
// refuse it, as they do during a switchover, it alternates between them. A Crossing is not safe for concurrent use.
type Crossing struct {
	s        Search           // the search at this site, as it ended
	noLeader error            // the error with which that search ended; nil: it ended with a refusal
	validity *expiry.Validity // of requests to the other site
	direct   bool             // only the other site is asked
	there    bool             // the last attempt went to the other site
	backoff  time.Duration
	gone     bool // the shard to be dropped no longer exists at the other site
	reply    *api.Reply
	err      error
}

// Turn is the next step of a Crossing: ask the other site (There), back off and then ask this site (Backoff), or answer with
// Crossing.Outcome (Done).
type Turn struct {
	There   bool
	Backoff time.Duration
	Done    bool
}

// Cross continues a search that has ended with api.ErrOtherSite, or with the error noLeader.
func (s *Search) Cross(noLeader error, validity *expiry.Validity, now time.Time) *Crossing {
	c := &Crossing{s: *s, noLeader: noLeader, validity: validity}
	c.s.spent, c.s.since = 0, now
	c.turnThere()
	return c
}

// CrossDirectly returns a Crossing that asks only the other site, and repeats only attempts that have expired.
func CrossDirectly(req api.Request, limit time.Duration, validity *expiry.Validity, now time.Time) *Crossing {
	s := Search{req: req, limit: limit, began: now}
	c := s.Cross(nil, validity, now)
	c.direct = true
	return c
}

// turnThere returns the turn that asks the other site, at the time of the last answer.
func (c *Crossing) turnThere() Turn {
	c.there, c.s.expires = true, time.Time{}
	c.s.setExpiry(c.validity, expiry.BetweenSites, c.s.since)
	return Turn{There: true}
}

// Request returns the request to send now, with its wait reduced to the time that is left.
func (c *Crossing) Request(now time.Time) api.Request {
	return c.s.withExpiry(c.s.req.WithWait(c.s.req.Wait() - now.Sub(c.s.began)))
}

// Answered returns the next turn, given the outcome of the last one. down is how long the link has been down, or 0 if it is up.
// Hold must have returned 0 for the error.
func (c *Crossing) Answered(reply *api.Reply, err error, down time.Duration, now time.Time) Turn {
	s := &c.s
	if errors.Is(err, api.ErrExpired) {
		s.noteExpired(c.validity, now)
	} else if err == nil {
		s.noteAnswered(c.validity, expiry.BetweenSites, func() time.Time { return now })
	}
	took := now.Sub(s.since)
	if s.req.Wait() > 0 {
		took = min(took, maxCountedAttempt)
	}
	s.spent, s.since = s.spent+took, now
	switch {
	case c.direct && !errors.Is(err, api.ErrExpired):
		c.reply, c.err = reply, err
		return Turn{Done: true}
	case err == nil && c.there && s.req.Call.Kind() == api.KindDropShard:
		// A site that never had the shard also reports it as dropped. So the drop is complete only when this site confirms it too.
		c.gone = !Elsewhere(reply)
	case err == nil && !Elsewhere(reply):
		c.reply, c.err = s.Settle(reply)
		return Turn{Done: true}
	case errors.Is(err, api.ErrUnknownOutcome):
		s.steps.Record(err)
		if !s.req.Repeatable() {
			return c.fail(err)
		}
	case errors.Is(err, api.ErrExpired):
		if s.spent < s.limit {
			return c.turnThere()
		}
	case c.there && errors.As(err, new(*api.LostSetError)):
		return c.fail(err)
	case err != nil && !errors.Is(err, api.ErrSiteDown) && !errors.Is(err, api.ErrNoContact):
		return c.fail(err)
	}
	return c.next(down)
}

func (c *Crossing) next(down time.Duration) Turn {
	switch s := &c.s; {
	case c.noLeader != nil:
		return c.fail(c.noLeader)
	case !c.there && c.gone && s.spent >= dropTimeout:
		return c.fail(api.ErrSiteBehind)
	case !c.there:
		return c.turnThere()
	case down >= linkDownTimeout || down > 0 && s.spent >= s.limit:
		return c.fail(api.ErrSiteDown)
	case s.spent >= s.limit:
		return c.fail(fmt.Errorf("neither site has served the request for shard %d within %s: %w", s.req.Shard, s.limit, api.ErrNoContact))
	}
	c.s.expires = time.Time{}
	c.there, c.backoff = false, backoff.Next(c.backoff, minBackoff, maxCrossingBackoff)
	return Turn{Backoff: c.backoff}
}

func (c *Crossing) fail(err error) Turn {
	c.err = c.s.finalError(err)
	return Turn{Done: true}
}

// Outcome returns the final answer. Only after CrossDirectly can that be api.ErrOtherSite.
func (c *Crossing) Outcome() (*api.Reply, error) { return c.reply, c.err }

// Elsewhere reports whether a set has refused a request because its site does not serve the placement unit.
func Elsewhere(reply *api.Reply) bool { return reply.Err != nil && reply.Err.Is(api.ErrOtherSite) }
