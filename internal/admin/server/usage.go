package server

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (h *ledgerHandlers) getUsage(ctx context.Context, query url.Values) (adminapi.Usage, error) {
	ctx, cancel := withTimeout(ctx, ledgerReadTimeout)
	defer cancel()
	usage, err := parseUsageQuery(query)
	if err == nil {
		err = h.readUsage(ctx, usage)
	}
	if err != nil {
		return adminapi.Usage{}, err
	}
	return usage.result(h.Meta.Table()), nil
}

// readUsage adds all usage records to b.
//
// Usage records are in two places: in the usage ledger, and in the state of each data set until they have been transferred to the
// ledger. The sets are read first, and each returns the number of its first record. Only older records are then taken from the
// ledger, so no record is missed or counted twice.
func (h *ledgerHandlers) readUsage(ctx context.Context, b *usageQuery) error {
	if err := h.Meta.Sync(ctx); err != nil {
		return err
	}
	table := h.Meta.Table()
	var err error
	b.account, err = scopeOf(ctx).reportAccount(table, b.account)
	if err != nil {
		return err
	}
	b.addNames(table)
	begins := make([]uint64, api.MaxSetID+1) // by set, the number of the first record that was read from the set instead of the ledger
	group, asking := errgroup.WithContext(ctx)
	for _, s := range table.Sets() {
		if s.ID == api.ControllerSet {
			continue
		}
		group.Go(func() error {
			reply, err := api.RefusalToError(h.Do(asking, s.ID, api.Request{Call: &api.ReadMeters{}}))
			if err != nil {
				return fmt.Errorf("could not read the usage counters of replica set %d: %w", s.ID, err)
			}
			begins[s.ID] = reply.FirstTransfer
			b.add(reply.Meters)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	histories := make([]usageHistory, len(begins))
	return h.readLedger(ctx, api.UsageLedger, b.from, func(set api.SetID, msg *api.Message) {
		if set == api.ControllerSet {
			if deleted, err := api.ReadPayload[api.DeletedResource](msg.Body); err == nil {
				b.names[deleted.ID] = deleted
			}
		} else if number, list, ok := broker.DecodeMetered(msg.Body); ok && number < begins[set] {
			b.add(histories[set].withoutRepeats(number, list))
		}
	})
}

// usageHistory follows the records of one set through the ledger. A recovered set skips record numbers, and may repeat
// records and hours that its lost majority has reported.
type usageHistory struct {
	next     uint64 // the number that follows the last record
	lastHour int64
	reported int64 // lastHour at the last gap in the numbers
}

// withoutRepeats returns the counts of the next record that were not reported before.
func (u *usageHistory) withoutRepeats(number uint64, list []uint64) (fresh []uint64) {
	if number < u.next {
		return nil
	}
	if number > u.next {
		u.reported = u.lastHour
	}
	u.next = number + 1
	api.ReadMetered(list, func(m *api.Metered) {
		u.lastHour = max(u.lastHour, m.Hour)
		if m.Hour > u.reported {
			fresh = api.AppendMetered(fresh, m)
		}
	})
	return fresh
}

// usageQuery aggregates usage records by the period and the grouping that a request asks for.
type usageQuery struct {
	from, to  time.Time
	per       time.Duration
	byAccount bool   // group by account instead of by queue
	account   string // only this account, or all if it is empty; readUsage replaces a name by the number

	mu    sync.Mutex
	sums  map[usageKey]*api.Counts
	names map[api.QueueID]api.DeletedResource
}

// usageKey identifies one period of one queue, topic or subscription.
type usageKey struct {
	at int64 // in units of per since 1970
	id api.QueueID
}

// parseUsageQuery reads the query parameters of a request.
func parseUsageQuery(q url.Values) (*usageQuery, error) {
	b := &usageQuery{account: q.Get("account"), to: time.Unix(1<<40, 0), sums: make(map[usageKey]*api.Counts), names: make(map[api.QueueID]api.DeletedResource)}
	for _, t := range []struct {
		name string
		to   *time.Time
	}{{"from", &b.from}, {"to", &b.to}} {
		if text := q.Get(t.name); text != "" {
			at, err := time.Parse(time.RFC3339, text)
			if err != nil {
				return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter %s must be a time in RFC 3339 format, such as 2026-01-31T18:00:00Z, not %q", t.name, text)
			}
			*t.to = at
		}
	}
	switch per := q.Get("per"); per {
	case "hour", "":
		b.per = time.Hour
	case "day":
		b.per = 24 * time.Hour
	default:
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter \"per\" must be hour or day, not %q", per)
	}
	switch by := q.Get("by"); by {
	case "queue", "":
	case "account":
		b.byAccount = true
	default:
		return nil, adminapi.Errorf(adminapi.CodeInvalidRequest, "the parameter \"by\" must be account or queue, not %q", by)
	}
	return b, nil
}

// addNames records the names for the IDs of all existing queues, topics and subscriptions, and of recently deleted ones.
func (b *usageQuery) addNames(table *meta.Table) {
	for _, q := range table.AllQueues() {
		b.names[q.ID] = api.DeletedResource{ID: q.ID, Account: q.Owner, Queue: q.Name}
	}
	for _, t := range table.AllTopics() {
		b.names[api.QueueID(t.ID)] = api.DeletedResource{ID: api.QueueID(t.ID), Account: t.Owner, Topic: t.Name}
	}
	for _, s := range table.AllSubscriptions() {
		b.names[api.QueueID(s.ID)] = api.DeletedResource{
			ID: api.QueueID(s.ID), Account: s.Owner, Topic: table.TopicByID(s.Topic).Name, Subscription: s.Name, Destination: s.Destination(),
		}
	}
	_, list := table.Records(api.UsageLedger, 1<<30) // deletion records that have not reached the ledger yet
	for i := range list {
		if deleted, err := api.ReadPayload[api.DeletedResource](list[i].Body); err == nil {
			b.names[deleted.ID] = deleted
		}
	}
}

// add adds the encoded counters of one set.
func (b *usageQuery) add(list []uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	api.ReadMetered(list, func(metered *api.Metered) {
		at := time.Unix(metered.Hour*3600, 0)
		if at.Before(b.from) || !at.Before(b.to) {
			return
		}
		i := usageKey{metered.Hour / int64(b.per/time.Hour), metered.Shard.Queue()}
		if b.sums[i] == nil {
			b.sums[i] = new(api.Counts)
		}
		b.sums[i].Add(&metered.Counts)
	})
}

// result returns the sorted rows. Call it after all counters have been added.
func (b *usageQuery) result(table *meta.Table) adminapi.Usage {
	rows := make(map[adminapi.UsageRow]api.Counts)
	for i, counts := range b.sums {
		name := b.names[i.id]
		if b.account != "" && name.Account != b.account {
			continue
		}
		row := adminapi.UsageRow{Time: time.Unix(i.at*int64(b.per/time.Second), 0).UTC(), Account: name.Account}
		if !b.byAccount {
			row.Queue, row.Topic, row.Subscription, row.Destination, row.ID = name.Queue, name.Topic, name.Subscription, name.Destination, i.id.String()
			row.Gone = table.QueueByID(i.id) == nil && table.TopicByID(api.TopicID(i.id)) == nil &&
				table.SubscriptionByShard(api.SubscriptionID(i.id).Shard()) == nil
		}
		sum := rows[row]
		sum.Add(counts)
		rows[row] = sum
	}
	u := adminapi.Usage{Rows: make([]adminapi.UsageRow, 0, len(rows))}
	for row, counts := range rows {
		row.Counts, row.AccountName = counts, table.AccountName(row.Account)
		u.Rows = append(u.Rows, row)
	}
	slices.SortFunc(u.Rows, func(a, b adminapi.UsageRow) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Subscription, b.Subscription), cmp.Compare(a.ID, b.ID))
	})
	return u
}
