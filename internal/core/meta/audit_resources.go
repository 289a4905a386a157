package meta

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// auditedResource returns the current state of the resource that a command changes. It returns nil if the resource does not exist, if
// the command's record has no values, or if no values are recorded at this feature level.
func (s *State) auditedResource(c Command) *auditedResource {
	if s.level < featureAuditDetails || s.ledger(api.AuditLedger) == nil {
		return nil
	}
	switch c := c.(type) {
	case *CreateQueue:
		return s.auditedQueue(c.Owner, c.Name)
	case *SetQueue:
		return s.auditedQueue(c.Owner, c.Name)
	case *DeleteQueue:
		return s.auditedQueue(c.Owner, c.Name)
	case *UnbindDeadLetter:
		return s.auditedQueue(c.Owner, c.Name)
	case *CreateTopic:
		return s.auditedTopic(c.Owner, c.Name)
	case *SetTopic:
		return s.auditedTopic(c.Owner, c.Name)
	case *DeleteTopic:
		return s.auditedTopic(c.Owner, c.Name)
	case *Subscribe:
		return s.auditedSubscription(c.Owner, c.Topic, c.Name)
	case *SetSubscription:
		return s.auditedSubscription(c.Owner, c.Topic, c.Name)
	case *Unsubscribe:
		return s.auditedSubscription(c.Owner, c.Topic, c.Name)
	case *SetAccountQuotas:
		return s.auditedAccount(c.Number)
	case *SetMessageAudit:
		return s.auditedAccount(c.Number)
	case *SetGrant:
		return s.auditedGrant(c.User, c.Grant)
	case *PutPolicy:
		return s.auditedPolicy(c.Policy.Account, c.Policy.Name)
	case *DeletePolicy:
		return s.auditedPolicy(c.Account, c.Name)
	case *PutShare:
		return s.auditedShare(c.Share.With, c.Share.Topic, c.Share.As)
	case *DropShare:
		return s.auditedShare(c.With, c.Topic, c.As)
	case *SetTrustRule:
		return s.auditedKey(c.ID)
	case *BlockSubject:
		return &auditedResource{owner: c.Account}
	case *UnblockSubject:
		return &auditedResource{owner: c.Account}
	case AlarmCommand:
		return s.auditedAlarmSetting(c)
	}
	switch credential, _ := effectOf(c); credential.Kind {
	case recordKey:
		return s.auditedKey(credential.ID)
	case recordUser:
		return s.auditedUser(credential.ID)
	case recordAccount:
		return s.auditedAccount(credential.ID)
	}
	return s.auditedClusterSetting(c)
}

func (s *State) auditedQueue(owner, name string) *auditedResource {
	q := s.find(owner, name)
	if q == nil {
		return nil
	}
	r, a := &auditedResource{owner: owner}, &q.Attributes
	r.seconds("retention", a.MsgRetention)
	r.seconds("visibilityTimeout", a.VisibilityTimeout)
	r.seconds("pollingWait", a.PollingWait)
	r.seconds("delay", a.Delay)
	r.seconds("rewind", a.Rewind)
	r.count("maxMessageSize", a.MaxMsgSize)
	r.large("maxMessages", a.MaxMsgHeapNum)
	r.count("maxInFlight", a.MaxInFlight)
	r.flag("trace", a.Trace)
	r.text("deadLetterQueue", s.nameOf(a.DeadLetter.Queue))
	if a.DeadLetter.Queue != 0 {
		r.text("deadLetterPolicy", label(a.DeadLetter.Policy, "receives", "age", "either"))
		r.count("maxReceives", a.DeadLetter.MaxReceiveCount)
		r.seconds("maxAge", a.DeadLetter.MaxTimeToLive)
	}
	r.flag("transactions", a.Transaction.On)
	r.seconds("transactionQueryInterval", a.Transaction.FirstQueryInterval)
	r.count("maxTransactionQueries", a.Transaction.MaxQueryCount)
	r.flag("fifo", a.Groups.FIFO)
	r.count("maxInFlightPerGroup", a.Groups.MaxInFlight)
	r.count("maxGroups", a.Groups.MaxGroups)
	r.seconds("dedupWindow", a.Dedup.Window)
	r.flag("dedupByContent", a.Dedup.ByContent)
	r.flag("dedupPerGroup", a.Dedup.PerGroup)
	r.count("maxDedupIds", a.Dedup.MaxIDs)
	r.seconds("retryDelay", a.Backoff.Delay)
	r.seconds("maxRetryDelay", a.Backoff.MaxDelay)
	r.sitePolicy(a.Site)
	r.flag("requireTls", a.SQS.RequireTLS)
	r.text("awaitedDeadLetterQueue", a.SQS.Awaited.Queue)
	r.text("allowedSources", string(a.SQS.Sources))
	r.entries("tag", a.SQS.Tags)
	r.entries("attribute", a.SQS.Stored)
	for _, n := range api.AddedQueueSettings(new(api.QueueSettings), a, new(api.Limits)) {
		if isAfterLevel3(n) { // the earlier settings have the names above
			r.text(n.Name, n.Text())
		}
	}
	return r
}

// label returns the name of a constant that counts from 0.
func label(value int, names ...string) string {
	if value < 0 || value >= len(names) {
		return strconv.Itoa(value)
	}
	return names[value]
}

func (r *auditedResource) sitePolicy(p api.SitePolicy) {
	if p != (api.SitePolicy{}) {
		policy, down := p.Mode.APIValues() // these are released values
		r.text("sitePolicy", policy)
		r.text("whenSiteDown", down)
	}
}

func (s *State) auditedTopic(owner, name string) *auditedResource {
	t := s.findTopic(owner, name)
	if t == nil {
		return nil
	}
	r := &auditedResource{owner: owner}
	r.seconds("retention", t.MsgRetention)
	r.count("maxMessageSize", t.MaxMsgSize)
	r.text("filter", choose(t.Filter == api.FilterKeys, "keys", "tags"))
	r.flag("trace", t.Trace)
	r.flag("fifo", t.Groups.FIFO)
	r.flag("dedupByContent", t.Groups.DedupByContent)
	r.flag("dedupPerGroup", t.Groups.DedupPerGroup)
	r.text("dedupWindowSeconds", choose(t.Dedup.WindowSet, strconv.Itoa(int(t.Dedup.Window/time.Second)), ""))
	r.sitePolicy(t.Site)
	r.flag("requireTls", t.SNS.RequireTLS)
	r.flag("signWithSha256", t.SNS.SignWithSHA256)
	r.entries("tag", t.SNS.Tags)
	r.entries("attribute", t.SNS.Stored) // includes the text of the delivery policy
	return r
}

func (s *State) auditedSubscription(owner, topic, name string) *auditedResource {
	t := s.findTopic(owner, topic)
	if t == nil {
		return nil
	}
	sub := s.findSubscription(t.ID, name)
	if sub == nil {
		return nil
	}
	r := &auditedResource{owner: owner}
	r.text("protocol", string(sub.Protocol))
	r.masked("endpoint", sub.Endpoint, endpointForAudit(sub.Endpoint))
	r.text("retry", string(sub.Strategy))
	r.text("format", string(sub.Format))
	r.list("filterTags", sub.Tags)
	r.list("bindingKeys", sub.Keys)
	r.list("filterHeaders", sub.Headers)
	r.text("filterPolicy", sub.Policy.Text)
	r.flag("filterOnBody", sub.Policy.OnBody)
	r.secret("secret", sub.Push.Secret)
	r.count("rate", sub.Push.Rate)
	r.count("concurrency", sub.Push.Concurrency)
	r.flag("ordered", sub.Push.Ordered)
	r.flag("paused", sub.Push.Paused)
	r.text("deadLetterQueue", s.nameOf(sub.Push.DeadLetter))
	r.text("awaitedDeadLetterQueue", sub.Push.AwaitedDeadLetter)
	r.text("queueDelay", choose(sub.Push.QueueDelay, "true", "")) // older replicas must make the same record
	r.secret("ca", sub.Push.CA)                                   // a user may paste a private key together with the certificates
	r.text("agent", sub.Push.Agent)
	r.flag("fifo", sub.Push.FIFO)
	r.count("maxInFlightPerGroup", sub.Push.MaxInFlightPerGroup)
	if sub.SNS.UUID != "" {
		r.text("confirmation", label(int(sub.SNS.Confirmation.State), "confirmed", "pending", "unsubscribed"))
	}
	r.entries("attribute", sub.SNS.Stored)
	for name, value := range sub.Push.Headers.All() {
		r.masked("pushHeader."+name, value, choose(api.IsHiddenHeader(name), api.Mask, value))
	}
	for _, n := range api.AddedSubscriptionSettings(new(api.SubscriptionSettings), sub, new(api.Limits)).Initial() {
		if n.Type != api.MapSetting && !n.IsZero() { // older replicas must make the same record
			r.masked(n.Name, n.Text(), choose(n.Secret, api.Mask, n.Text()))
		}
	}
	return r
}

// endpointForAudit keeps only the scheme and the host of a URL, because its path may be a token too. It hides an encrypted endpoint,
// which begins with a zero byte.
func endpointForAudit(endpoint string) string {
	scheme, rest, isURL := strings.Cut(endpoint, "://")
	switch {
	case strings.HasPrefix(endpoint, "\x00"):
		return api.Mask
	case !isURL:
		return endpoint
	}
	host, hidden := rest, ""
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		host, hidden = rest[:end], "/"+api.Mask
	}
	return scheme + "://" + host[strings.LastIndexByte(host, '@')+1:] + hidden
}

func (s *State) auditedAccount(number string) *auditedResource {
	a := s.Account(number)
	if a == nil {
		return nil
	}
	r := &auditedResource{owner: number}
	r.text("name", a.Name)
	r.flag("enabled", a.Enabled)
	r.count("maxQueues", a.Quotas.Queues)
	r.count("maxTopics", a.Quotas.Topics)
	r.count("maxConnections", a.Quotas.Connections)
	r.large("maxRequests", a.Quotas.Requests)
	r.large("maxQueueRequests", a.Quotas.QueueRequests)
	r.large("maxBytes", a.Quotas.Bytes)
	r.large("maxMessages", a.Quotas.Backlog)
	r.flag("auditsMessages", a.AuditsMessages)
	return r
}

func (s *State) auditedUser(number string) *auditedResource {
	u, found := sortedmap.Get(s.users, number)
	if !found {
		return nil
	}
	r := &auditedResource{owner: u.Account, user: u.Name}
	r.text("name", u.Name)
	r.flag("enabled", u.Enabled)
	r.text("guestOf", u.HomeAccount)
	var grants []string
	for _, g := range u.Grants {
		grants = append(grants, g.Policy+choose(g.Queue == "", "", " --queue "+g.Queue)+choose(g.Topic == "", "", " --topic "+g.Topic))
	}
	r.list("policies", grants)
	return r
}

func (s *State) auditedGrant(user string, g api.Grant) *auditedResource {
	u, found := sortedmap.Get(s.users, user)
	if !found {
		return nil
	}
	for _, has := range u.Grants {
		if compareGrants(has, g) != 0 {
			continue
		}
		r, all := &auditedResource{owner: u.Account, user: u.Name}, choose(g.Preset && g.Queue+g.Topic == "", "*", "")
		r.text(choose(g.Preset, "preset", "policy"), has.Policy)
		r.text("queues", cmp.Or(g.Queue, all))
		r.text("topics", cmp.Or(g.Topic, all))
		return r
	}
	return nil
}

// accountOfKey returns the account of a key, or "" for an operator key.
func accountOfKey(k *api.AccessKey) string { return choose(k.Owner == api.Operators, "", k.Owner) }

func (s *State) auditedKey(id string) *auditedResource {
	k, found := sortedmap.Get(s.keys, id)
	if !found {
		return nil
	}
	r := &auditedResource{owner: accountOfKey(k), user: s.UserName(cmp.Or(k.User, k.Owner))}
	r.flag("operator", k.Owner == api.Operators)
	r.flag("enabled", k.Enabled)
	r.timestamp("expires", k.Expires)
	if k.IsRule() {
		r.addTrust(&k.Trust)
	}
	if k.IsRule() && s.level >= featureKeyDetailsInMetadata {
		r.seconds("maxDuration", k.MaxDuration)
	}
	return r
}

func (s *State) auditedPolicy(account, name string) *auditedResource {
	p := s.Policy(account, name)
	if p == nil {
		return nil
	}
	r := &auditedResource{owner: account}
	r.masked("document", p.Document, strings.Join(strings.Fields(p.Document), " "))
	r.flag("lenient", p.Lenient)
	return r
}

func (s *State) auditedShare(with string, topic bool, as string) *auditedResource {
	x := s.Share(with, topic, as)
	if x == nil {
		return nil
	}
	r := &auditedResource{owner: x.Owner}
	r.text(choose(topic, "topic", "queue"), x.Name)
	r.text("with", x.With)
	r.text("as", choose(x.IsOffer(), "", x.As))
	r.text("preset", x.GrantedPreset())
	r.flag("offered", x.IsOffer())
	return r
}

func (s *State) auditedAlarmSetting(c AlarmCommand) *auditedResource {
	switch c := c.(type) {
	case *PutAlarmRule:
		return s.auditedAlarmRule(c.Rule.Name)
	case *DeleteAlarmRule:
		return s.auditedAlarmRule(c.Name)
	case *PutAlarmChannel:
		return s.auditedAlarmChannel(c.Channel.Name)
	case *DeleteAlarmChannel:
		return s.auditedAlarmChannel(c.Name)
	case *PutSilence: // the text of the record has its values
		return &auditedResource{owner: api.OwnerOfName(c.Silence.Rule)}
	case *DeleteSilence:
		if x, found := sortedmap.Get(s.alarms.silences, c.ID); found {
			r := &auditedResource{owner: api.OwnerOfName(x.Rule)}
			r.text("rule", cmp.Or(api.PlainName(x.Rule), "*"))
			r.text("match", cmp.Or(x.Match, "*"))
			r.text("until", x.Until.UTC().Format(time.RFC3339))
			return r
		}
	case *AcknowledgeAlarm: // without the comment, which may be an operator's
		if a := s.Alarm(c.ID); a != nil {
			r := &auditedResource{owner: api.OwnerOfName(a.Rule)}
			r.flag("acknowledged", !a.Acknowledged.IsZero())
			return r
		}
	}
	return nil
}

func (s *State) auditedAlarmRule(name string) *auditedResource {
	rule, found := sortedmap.Get(s.alarms.rules, name)
	if !found {
		return nil
	}
	r := &auditedResource{owner: api.OwnerOfName(name)}
	r.text("scopes", strings.Trim(fmt.Sprint(rule.Scopes), "[]"))
	r.text("account", rule.Account)
	r.text("match", rule.Match)
	r.text("except", rule.Except)
	r.text("metric", rule.Metric.String()) // a released name, as in describeRuleForAudit
	r.flag("below", rule.Below)
	r.text("threshold", fmt.Sprint(api.FloatBits{Of: &rule.Threshold}))
	r.large("forSeconds", rule.ForSeconds)
	r.text("clear", fmt.Sprint(api.FloatBits{Of: cmp.Or(rule.Clear, &rule.Threshold)}))
	r.large("clearForSeconds", rule.ClearForSeconds)
	r.text("severity", string(rule.Severity))
	r.list("channels", api.PlainNames(rule.Channels))
	r.text("advice", rule.Advice)
	r.flag("disabled", rule.Disabled)
	return r
}

func (s *State) auditedAlarmChannel(name string) *auditedResource {
	ch := s.AlarmChannel(name)
	if ch == nil {
		return nil
	}
	r := &auditedResource{owner: api.OwnerOfName(name)}
	r.text("kind", string(ch.Kind))
	r.text("target", ch.Target)
	r.secret("addressAndSecret", ch.Secret)
	r.flag("criticalOnly", ch.CriticalOnly)
	return r
}

func (s *State) auditedClusterSetting(c Command) *auditedResource {
	switch c := c.(type) {
	case *PutNode:
		return s.auditedNode(c.Node.ID)
	case *SetZone:
		return s.auditedNode(c.Node)
	case *DrainNode:
		return s.auditedNode(c.Node)
	case *RemoveNode:
		return s.auditedNode(c.Node)
	case *SetQuotas:
		if q, found := sortedmap.Get(s.quotas, c.Node); found {
			r := new(auditedResource)
			r.count("queuesPerOwner", q.Queues)
			r.count("topicsPerOwner", q.Topics)
			r.count("subscriptionsPerTopic", q.Subscriptions)
			r.seconds("usageRetention", q.Usage)
			r.seconds("auditRetention", q.Audit)
			return r
		}
	case *SetReplicationFactor:
		r := new(auditedResource)
		r.count("replicas", s.ReplicationFactor())
		return r
	case *SetReplicas:
		if set, found := sortedmap.Get(s.sets, c.Set); found {
			r := new(auditedResource)
			r.text("replicas", choose(set.Wanted == nil, fmt.Sprintf("%d", set.Replicas), fmt.Sprintf("%d", set.Wanted)))
			return r
		}
	case *Relocate:
		return s.auditedPlacement(c.Subject)
	case *CancelRelocation:
		return s.auditedPlacement(c.Subject)
	case *Pin:
		return s.auditedPlacement(c.Subject)
	case *PutSites:
		return s.auditedSiteLink()
	case *SetMetadataOwner:
		r := new(auditedResource)
		r.count("leadingSite", int(s.sites.MetadataOwner))
		return r
	}
	return nil
}

func (s *State) auditedNode(id api.NodeID) *auditedResource {
	n, found := sortedmap.Get(s.nodes, id)
	if !found {
		return nil
	}
	r, state := new(auditedResource), s.StateOf(id)
	r.text("http", n.HTTP)
	r.text("tcp", n.TCP)
	r.text("peer", n.Peer)
	r.text("admin", n.Admin)
	r.text("zone", state.Zone)
	r.flag("draining", state.Draining)
	return r
}

// auditedPlacement describes the placement that a queue or topic will have after its relocation, because the record is written when the
// relocation is requested. The record has no owner, because accounts do not see replica sets.
func (s *State) auditedPlacement(of Subject) *auditedResource {
	q, err := s.Layout(of)
	if err != nil {
		return nil
	}
	if relocation, found := sortedmap.Get(s.relocations, q.ID); found && relocation.Stage == api.Begun {
		q = q.AfterRelocation(relocation)
	}
	var active, sealed []string
	for _, shard := range q.Shards {
		set := strconv.FormatUint(uint64(shard.Set), 10)
		if shard.Sealed {
			sealed = append(sealed, set)
		} else {
			active = append(active, set)
		}
	}
	r := new(auditedResource)
	r.list("sets", active)
	r.list("sealedSets", sealed)
	r.flag("pinned", q.Placement.Pinned)
	return r
}

// auditedSiteLink leaves out the pair's secret and the witness's key.
func (s *State) auditedSiteLink() *auditedResource {
	r, link := new(auditedResource), &s.sites
	r.timestamp("invitedUntil", link.InvitedUntil)
	if !link.Linked() {
		return r
	}
	r.text("otherSite", link.Other.Name)
	r.count("otherSiteNumber", int(link.Other.Number))
	r.list("otherSiteAddresses", link.Other.Addrs)
	r.count("leadingSite", int(link.MetadataOwner))
	r.flag("paused", link.Paused)
	r.flag("standalone", link.Standalone)
	r.text("witness", link.Witness)
	r.text("witnessStage", string(link.WitnessState.Stage))
	if last := link.Switch; last != nil {
		r.count("switchToSite", int(last.To))
		r.flag("switchForced", last.Forced)
		r.timestamp("switchBegan", last.Began)
		r.timestamp("switchEnded", last.Ended)
		r.text("switchAbortReason", last.AbortReason)
	}
	return r
}
