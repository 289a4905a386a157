package console

import (
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// overview is the first page: how much there is and whether it moves.
type overview struct {
	*cmq.LoadList
	Waiting []cmq.QueueLoad // the longest
	NoQueue string          // why the visitor may not make a queue; empty: he may
	Address string          // for clients
}

// mostShown is how many queues a list on the first page has.
const mostShown = 8

func (v *visit) overview() {
	v.Menu, v.Commands = "overview", []string{"cmq top"}
	busy, err := v.loads(cmq.LoadOrder{By: "active", Limit: mostShown})
	if err != nil {
		v.refuse(err)
		return
	}
	busy.Queues = slices.DeleteFunc(busy.Queues, func(q cmq.QueueLoad) bool { return q.Known && q.Messages()+q.Lately.Arrived == 0 })
	data := &overview{LoadList: busy, NoQueue: v.may(access.CreateQueue, "new"), Address: v.address()}
	if busy.Total > 0 {
		old, err := v.loads(cmq.LoadOrder{By: "oldest", Limit: mostShown})
		if err != nil {
			v.refuse(err)
			return
		}
		for _, q := range old.Queues {
			if q.Oldest > 0 {
				data.Waiting = append(data.Waiting, q)
			}
		}
	}
	v.show(http.StatusOK, "overview", v.t("menu.overview"), data)
}

// loads asks what queues hold and do.
func (v *visit) loads(order cmq.LoadOrder) (*cmq.LoadList, error) {
	all, err := v.target(access.ListQueueLoad, "", "")
	if err != nil {
		return nil, err
	}
	ctx, cancel := v.ctx()
	defer cancel()
	return v.config.Backend.QueueLoads(ctx, all, order)
}

// address is where clients find the cluster.
func (v *visit) address() string {
	scheme := "http://"
	if v.private() {
		scheme = "https://"
	}
	if http, _ := v.config.Backend.Endpoints(); len(http) > 0 && http[0] != "" {
		return scheme + http[0]
	}
	return scheme + v.r.Host
}
