package console

import (
	"context"
	"errors"
	"math"
	"net/url"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

// queueHead holds the data in the header of every queue page.
type queueHead struct {
	*api.Queue
	Status api.ShardStatus
	Shared bool // the queue belongs to another account
	Hidden bool // the user may not see the queue's settings and counters, so only its name is set
}

// count returns the formatted number of messages in the queue, or "?" if it is hidden.
func (q *queueHead) count() string {
	if q.Hidden {
		return "?"
	}
	return formatNumber(q.Status.Active + q.Status.Inactive + q.Status.Delayed + q.Status.Prepared)
}

// queueHead looks up the queue named in the URL. A queue that has been deleted is removed from the favourites.
func (v *pageRequest) queueHead() (*queueHead, error) {
	name := v.r.PathValue("name")
	q, err := v.queueNamed(name)
	if errors.Is(err, api.ErrQueueNotExist) && v.Favours(name) {
		v.setFavourites(v.favouritesExcept(name))
	}
	return q, err
}

func (v *pageRequest) queueNamed(name string) (*queueHead, error) {
	if !api.ValidQueueName(name) {
		return nil, api.ErrQueueNotExist
	}
	q := &queueHead{Queue: &api.Queue{Name: name}, Hidden: v.Denied("GetQueueAttributes", name) != ""}
	if q.Hidden {
		return q, nil
	}
	return q, v.authorizedCall(frontend.GetQueueAttributes, name, func(ctx context.Context, to frontend.Target) (err error) {
		q.Queue, q.Status, err = v.config.Backend.QueueAttributes(ctx, to)
		q.Shared = to.Account() != v.Account
		if err == nil && q.Shared {
			q.Queue = new(*q.Queue)
			q.Name = name // the owner may know the queue under another name
		}
		return err
	})
}

// requireViewPermission returns an error if the user may not see the queue's settings.
func (v *pageRequest) requireViewPermission(q *queueHead) error {
	return v.authorizedCall(frontend.GetQueueAttributes, q.Name, func(context.Context, frontend.Target) error { return nil })
}

// deadLetterSources returns the queues that use q as their dead-letter queue, or nil if the user may not list them.
func (v *pageRequest) deadLetterSources(q *queueHead) (list []*api.Queue) {
	if v.Denied("ListDeadLetterSourceQueues", q.Name) != "" {
		return nil
	}
	_ = v.authorizedCall(frontend.ListDeadLetterSourceQueues, q.Name, func(ctx context.Context, to frontend.Target) (err error) {
		_, list, err = v.config.Backend.DeadLetterSources(ctx, to, "", 0, pageSize)
		return err
	}) // the pages work without the list
	return list
}

// load returns the counters and rates of a queue, or nil if they are not available.
func (v *pageRequest) load(q *queueHead) *api.QueueLoad {
	if list, err := v.loads(api.LoadQuery{Names: []string{api.FoldName(q.Name)}, Limit: math.MaxInt32}); err == nil {
		for i := range list.Queues {
			if item := &list.Queues[i]; item.Queue.ID == q.ID && item.Known {
				return item
			}
		}
	}
	return nil
}

// queuePage shows the backlog, rates and alarms of a queue.
type queuePage struct {
	Notices []string
	Load    *api.QueueLoad
	Sources []*api.Queue
	Charts  *charts
	Groups  groupsSection

	Neighbours  *neighbours
	Unencrypted []string // see unencryptedNodes
}

// unencryptedNodes returns the nodes of both sites that are not known to encrypt their files, if the attributes of a queue or topic ask
// for encryption.
func (v *pageRequest) unencryptedNodes(stored api.TextMap) []string {
	if !stored.AsksForEncryption() {
		return nil
	}
	state, err := adminapi.GetState.Call(v.r.Context(), v.admin(), url.Values{adminapi.CompareSettings: {""}})
	if err != nil || state.Settings == nil || state.Settings.UnmetEncryption == nil {
		return nil // the page works without the warning
	}
	return slices.Concat(state.Settings.UnmetEncryption.Nodes, state.Settings.UnmetEncryption.Unknown)
}

func (v *pageRequest) queue(q *queueHead) error {
	if page := v.hiddenQueuePage(q.Name); q.Hidden && page != "" {
		v.redirect(page)
		return nil
	}
	if err := v.requireViewPermission(q); err != nil {
		return err
	}
	v.Commands, v.Curl = []string{"cmq queue show " + q.Name}, v.curl(frontend.GetQueueAttributes, "queueName="+q.Name)
	data := &queuePage{Charts: v.charts(messagePanels, "queue "+q.Name, v.historyOf(frontend.GetQueueHistory, q.Name))}
	if v.exporting() {
		return v.exportHistory(data.Charts)
	}
	data.Load, data.Sources, data.Neighbours = v.load(q), v.deadLetterSources(q), v.queueNeighbours(q)
	data.Groups, data.Unencrypted = v.messageGroups(q), v.unencryptedNodes(q.Attributes.SQS.Stored)
	if q.Attributes.Delay > 0 {
		data.Notices = v.queueDelayNotices(q)
	}
	if v.formValue("done") == "created" {
		data.Notices = append(data.Notices, v.lowRateNotices(q.Attributes.Dedup)...)
	}
	if data.Groups.Total > 0 {
		v.Commands = append(v.Commands, "cmq queue groups "+q.Name)
	}
	return v.renderPage("queue", q.Name, data)
}

func (v *pageRequest) usageExamples(q *queueHead) error {
	return v.renderPage("use", q.Name, v.curl(frontend.SendMessage, "msgBody=hello", "queueName="+q.Name))
}
