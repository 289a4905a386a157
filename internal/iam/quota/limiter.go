package quota

import (
	"cmp"
	"hash/crc32"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

const (
	// burst is the time for which an account can save up unused rate.
	burst = time.Second
	// maxHold is the longest delay of a refusal. Clients wait several seconds for a response.
	maxHold = time.Second
	// staleAfter is the age at which a node's usage report is discarded, because the node has stopped or is unreachable.
	staleAfter = 3 * time.Second
	// maxQueues is the number of queues per account that get their own bucket. Further queues share one bucket.
	maxQueues = 10_000
	// refusalsWithoutRate is the rate of refusals per second for an account that has no request quota.
	refusalsWithoutRate = 1000
	// settlementsPerRequest is how many settlements a node accepts for each request of the quota: the most messages that one receive can lock.
	settlementsPerRequest = 256
	// UnsignedRate is how many requests without a signature a node accepts per second from one client address. It is enough for a server
	// that confirms many subscriptions at once.
	UnsignedRate = 200
)

// Limiter enforces the quotas of all accounts on this node.
type Limiter struct {
	clock    clock.Clock
	enabled  atomic.Bool // some account has quotas; if none has, requests skip all checks
	accounts sync.Map    // of *account, by number
	unsigned [64]bucket  // by a hash of the client's address, so that memory and the total rate are bounded; of this node only

	mu    sync.Mutex
	peers map[api.NodeID]peerUsage
}

type peerUsage struct {
	at   time.Duration
	open map[string]int64 // connections, by account
}

// account holds the quotas and the usage of one account.
type account struct {
	quotas     atomic.Pointer[api.AccountQuotas]
	requests   bucket
	bytes      bucket
	refusals   bucket
	settled    bucket       // of this node only
	open       atomic.Int64 // connections
	remoteOpen atomic.Int64 // connections to other nodes
	backlog    atomic.Int64 // messages in all queues and subscriptions, when last counted

	mu     sync.Mutex
	queues map[string]*bucket
}

// NewLimiter creates the Limiter of a node.
func NewLimiter(c clock.Clock) *Limiter {
	return &Limiter{clock: c, peers: make(map[api.NodeID]peerUsage)}
}

func (k *Limiter) account(number string) *account {
	if a, ok := k.accounts.Load(number); ok {
		return a.(*account)
	}
	fresh := &account{queues: make(map[string]*bucket)}
	fresh.quotas.Store(new(api.AccountQuotas))
	a, _ := k.accounts.LoadOrStore(number, fresh)
	return a.(*account)
}

// Excess is the error for a request that exceeds a quota.
type Excess struct {
	Quota      api.Phrase    // describes the quota and its value
	Rate       int64         // the value of the quota, if it limits requests per second
	RetryAfter time.Duration // how long the client should wait after the response
	Hold       time.Duration // how long the server should delay the response

	connections bool // the quota is that of connections, which does not recover with time
}

func (e *Excess) Error() string { return e.Wording().Text }

// Wording implements api.Worded.
func (e *Excess) Wording() api.Phrase {
	return api.Phrasef("%s; try again in %d ms", e.Quota, max(1, e.RetryAfter.Milliseconds()))
}

// Unwrap returns the result of Refusal.
func (e *Excess) Unwrap() error { return e.Refusal() }

// Refusal returns the API error for the request.
func (e *Excess) Refusal() *api.Error {
	refusal := api.ErrThrottled.Variant("rate_quota", api.ErrThrottled.Then(e.Wording()))
	if e.connections {
		refusal.Reason = "connection_quota"
	}
	refusal.RetryAfter = max(time.Millisecond, e.RetryAfter)
	return refusal
}

// Set replaces the quotas of all accounts. Accounts that are not in the map are unlimited.
func (k *Limiter) Set(quotas map[string]*api.AccountQuotas) {
	limits := false
	for number, q := range quotas {
		k.account(number)
		limits = limits || *q != api.AccountQuotas{}
	}
	defer k.enabled.Store(limits)
	k.accounts.Range(func(number, a any) bool {
		q := quotas[number.(string)]
		if q == nil {
			q = new(api.AccountQuotas)
		}
		a.(*account).quotas.Store(q)
		return true
	})
}

// Take counts a request of the given size for the account with this number. It returns nil if the request is within the quotas.
func (k *Limiter) Take(number string, bytes int) *Excess {
	if !k.enabled.Load() {
		return nil
	}
	a := k.account(number)
	q := a.quotas.Load()
	if q.Requests <= 0 && q.Bytes <= 0 {
		return nil
	}
	now := k.clock.Mono()
	if q.Requests > 0 {
		if wait := a.requests.take(now, 1, q.Requests); wait > 0 {
			e := a.excess(now, wait, q.Requests, api.Phrasef("the account's quota is %d requests a second", q.Requests))
			e.Rate = q.Requests
			return e
		}
	}
	if q.Bytes > 0 {
		if wait := a.bytes.take(now, int64(bytes), q.Bytes); wait > 0 {
			return a.excess(now, wait, cmp.Or(max(q.Requests, 0), refusalsWithoutRate), api.Phrasef("the account's quota is %d bytes a second", q.Bytes))
		}
	}
	return nil
}

// ByteRate returns the account's quota of bytes per second. It is not positive if there is none.
func (k *Limiter) ByteRate(number string) int64 {
	if !k.enabled.Load() {
		return 0
	}
	return k.account(number).quotas.Load().Bytes
}

// TakeSettlement replaces Take and TakeForQueue for a request that finishes work already begun, such as a delete or a lock
// extension. If such a request were refused, the lock would end and the work would be done twice. Settlements therefore have their
// own allowance, which other requests do not use, and which only stops a flood.
func (k *Limiter) TakeSettlement(number string) *Excess {
	if !k.enabled.Load() {
		return nil
	}
	a := k.account(number)
	rate := min(a.quotas.Load().Requests, math.MaxInt64/settlementsPerRequest) * settlementsPerRequest
	if rate <= 0 {
		return nil
	}
	wait := a.settled.take(k.clock.Mono(), 1, rate)
	if wait == 0 {
		return nil
	}
	return &Excess{Quota: api.Phrasef("the account's quota is %d deletes and lock changes a second", rate), Rate: rate, RetryAfter: wait, Hold: min(wait, maxHold)}
}

// TakeUnsigned counts a request that needs no signature, such as a link in an SNS message. The limit applies even if no account has quotas.
func (k *Limiter) TakeUnsigned(from netip.Addr) *Excess {
	address := from.As16()
	g := &k.unsigned[crc32.ChecksumIEEE(address[:])%uint32(len(k.unsigned))]
	if wait := g.take(k.clock.Mono(), 1, UnsignedRate); wait > 0 {
		return &Excess{Quota: api.Phrasef("the limit for one address is %d unsigned requests a second", UnsignedRate), RetryAfter: wait}
	}
	return nil
}

// TakeForQueue counts a request that Take has admitted against the per-queue quota.
func (k *Limiter) TakeForQueue(number, queue string) *Excess {
	if !k.enabled.Load() {
		return nil
	}
	a := k.account(number)
	q := a.quotas.Load()
	if q.QueueRequests <= 0 {
		return nil
	}
	now := k.clock.Mono()
	if wait := a.queue(queue).take(now, 1, q.QueueRequests); wait > 0 {
		e := a.excess(now, wait, q.QueueRequests, api.Phrasef("the quota of a queue is %d requests a second", q.QueueRequests))
		e.Rate = q.QueueRequests
		return e
	}
	return nil
}

func (a *account) excess(now, wait time.Duration, refusals int64, quota api.Phrase) *Excess {
	hold := a.refusals.reserve(now, cost(1, refusals), maxHold)
	return &Excess{Quota: quota, RetryAfter: max(wait-hold, cost(1, refusals)), Hold: hold}
}

// SetBacklog records the number of messages in all queues and subscriptions of an account.
func (k *Limiter) SetBacklog(number string, messages int64) {
	k.account(number).backlog.Store(messages)
}

// Backlog returns the number that SetBacklog has recorded last.
func (k *Limiter) Backlog(number string) int64 { return k.account(number).backlog.Load() }

// CheckBacklog returns an error if the account has reached its quota of stored messages.
func (k *Limiter) CheckBacklog(number string) *api.Error {
	if !k.enabled.Load() {
		return nil
	}
	a := k.account(number)
	limit := a.quotas.Load().Backlog
	if limit <= 0 || a.backlog.Load() < limit {
		return nil
	}
	return api.ErrHeapFull.Because(backlogFormat, limit)
}

const backlogFormat = "the account's quota is %d messages in all queues and subscriptions, " +
	"and in the rewind windows of topics"

// IsBacklogQuota reports whether a refusal comes from CheckBacklog. It has the numbers and the reason of a full queue.
func IsBacklogQuota(refusal *api.Error) bool {
	return len(refusal.Args) == 2 && refusal.Args[1].Format == backlogFormat
}

// queue returns the bucket of a queue, ignoring the case of its name. Beyond maxQueues, further queues share one bucket.
func (a *account) queue(name string) *bucket {
	name = api.FoldName(name)
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.queues[name]
	if g == nil && len(a.queues) >= maxQueues {
		name = ""
		g = a.queues[name]
	}
	if g == nil {
		g = new(bucket)
		a.queues[name] = g
	}
	return g
}

// Connect counts a connection of an account until Disconnect is called. If the account has reached its connection quota, it counts
// nothing and returns an Excess.
func (k *Limiter) Connect(number string) *Excess {
	a := k.account(number)
	q := a.quotas.Load()
	if n := a.open.Add(1); q.Connections > 0 && n+a.remoteOpen.Load() > int64(q.Connections) {
		a.open.Add(-1)
		quota := api.Phrasef("the account's quota is %d connections", q.Connections)
		return &Excess{Quota: quota, RetryAfter: maxHold, Hold: maxHold, connections: true}
	}
	return nil
}

// Disconnect undoes a successful Connect.
func (k *Limiter) Disconnect(number string) { k.account(number).open.Add(-1) }

// CollectUsage returns the usage of accounts on this node since the last call, to be sent to the other nodes.
func (k *Limiter) CollectUsage() (list []Usage) {
	k.accounts.Range(func(number, entry any) bool {
		a := entry.(*account)
		n := Usage{Account: number.(string), Requests: a.requests.taken.Swap(0), Bytes: a.bytes.taken.Swap(0), Connections: a.open.Load()}
		a.mu.Lock()
		for name, g := range a.queues {
			if passed := g.taken.Swap(0); passed > 0 {
				n.Queues = append(n.Queues, QueueUsage{name, passed})
			}
		}
		a.mu.Unlock()
		if n.Requests > 0 || n.Bytes > 0 || n.Connections > 0 || len(n.Queues) > 0 {
			slices.SortFunc(n.Queues, func(a, b QueueUsage) int { return cmp.Compare(a.Queue, b.Queue) })
			list = append(list, n)
		}
		return true
	})
	slices.SortFunc(list, func(a, b Usage) int { return cmp.Compare(a.Account, b.Account) })
	k.expirePeers()
	return list
}

// MergeUsage counts the usage that another node has reported.
func (k *Limiter) MergeUsage(from api.NodeID, usage []Usage) {
	now, open := k.clock.Mono(), make(map[string]int64)
	for _, n := range usage {
		a := k.account(n.Account)
		q := a.quotas.Load()
		a.requests.charge(now, n.Requests, q.Requests)
		a.bytes.charge(now, n.Bytes, q.Bytes)
		for _, x := range n.Queues {
			a.queue(x.Queue).charge(now, x.Requests, q.QueueRequests)
		}
		open[n.Account] = n.Connections
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.peers[from] = peerUsage{now, open}
	k.countConnections()
}

// expirePeers stops counting the connections of nodes that have not reported for staleAfter.
func (k *Limiter) expirePeers() {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.clock.Mono()
	for node, h := range k.peers {
		if now-h.at > staleAfter {
			delete(k.peers, node)
		}
	}
	k.countConnections()
}

func (k *Limiter) countConnections() {
	k.accounts.Range(func(number, a any) bool {
		sum := int64(0)
		for _, h := range k.peers {
			sum += h.open[number.(string)]
		}
		a.(*account).remoteOpen.Store(sum)
		return true
	})
}
