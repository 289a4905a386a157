package console

import (
	"context"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// queueHead is what all pages about a queue begin with.
type queueHead struct {
	*cmq.Queue
	Status cmq.ShardStatus
	Tab    string // that is open
}

// head finds the queue that the address names, which may have been deleted while somebody looked at it. Who may not see its settings knows its
// name only. It reports false if the answer is given.
func (v *visit) head(tab string) (head queueHead, ok bool) {
	name := v.r.PathValue("name")
	v.Menu = "queues"
	head = queueHead{Queue: &cmq.Queue{Name: name}, Tab: tab}
	if !cmq.ValidName(name) {
		v.refuse(cmq.ErrQueueNotExist)
		return head, false
	}
	if why := v.may(access.GetQueueAttributes, name); why != "" && tab != "numbers" {
		return head, true
	}
	to, err := v.target(access.GetQueueAttributes, name, "")
	if err == nil {
		ctx, cancel := v.ctx()
		defer cancel()
		head.Queue, head.Status, err = v.config.Backend.QueueAttributes(ctx, to)
	}
	if err == nil && to.Account() != v.Account {
		shared := *head.Queue // by another account, and called what that has chosen
		shared.Name = name
		head.Queue = &shared
	}
	if err != nil {
		v.refuse(err)
	}
	return head, err == nil
}

// sources are the queues whose dead letters come to the named one, as far as the visitor may know.
func (v *visit) sources(ctx context.Context, name string) []*cmq.Queue {
	all, err := v.target(access.ListDeadLetterSourceQueues, name, "")
	if err != nil {
		return nil
	}
	_, list, _ := v.config.Backend.DeadLetterSources(ctx, all, "", 0, pageSize) // pages say enough without it
	return list
}

// queuePage is what a queue holds and does, and how it is set.
type queuePage struct {
	queueHead
	Load    *cmq.QueueLoad // nil: nobody says it now
	Numbers []setting
	Sources []*cmq.Queue // whose dead letters come here
	Address string       // for clients
}

// setting is one number of a queue.
type setting struct {
	Name string
	Text string
}

func (v *visit) queue() {
	head, ok := v.head("numbers")
	if !ok {
		return
	}
	v.Commands = []string{"cmq queue attributes " + quote(head.Name)}
	ctx, cancel := v.ctx()
	defer cancel()
	data := &queuePage{queueHead: head, Address: v.address(), Sources: v.sources(ctx, head.Name)}
	if list, err := v.loads(cmq.LoadOrder{Search: data.Name, Limit: math.MaxInt32}); err == nil {
		for i := range list.Queues {
			if q := &list.Queues[i]; q.Queue.ID == data.ID && q.Known {
				data.Load = q
			}
		}
	}
	data.Numbers = v.settings(&data.Attributes)
	v.show(http.StatusOK, "queue", data.Name, data)
}

// settings are those of a queue, as people read them.
func (v *visit) settings(a *cmq.QueueAttributes) (list []setting) {
	for _, n := range cmq.NumbersOf(a) {
		if n.Transactional && !a.Transaction.On {
			continue
		}
		text := number(n.Shown())
		switch value := n.Value.(type) {
		case *time.Duration:
			if text = v.words.span(*value); *value == 0 {
				text = v.t("value.off")
			}
		case *int:
			if n.Name == "maxMsgSize" {
				text = size(int64(*value))
			}
		}
		list = append(list, setting{n.Name, text})
	}
	return list
}

// quote makes a text one word of a shell.
func quote(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,", r)
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
