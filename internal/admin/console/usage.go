package console

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/hours"
)

// usagePage shows the usage of queues, topics or accounts, sorted by descending number of requests.
type usagePage struct {
	Paging
	Since string
	By    string // account or queue
	Rows  []adminapi.UsageRow
	Sum   api.Counts

	From, To time.Time // the period that the figures cover
}

func (v *pageRequest) usage() error {
	data := &usagePage{Since: cmp.Or(v.r.FormValue("since"), "7d"), By: v.r.FormValue("by")}
	if data.By != "account" {
		data.By = "queue"
	}
	v.Commands = []string{"cmq usage --since " + shellQuote(data.Since) + " --by " + data.By}
	back, ok := parseDuration(data.Since)
	if !ok {
		v.Bad, back = v.t("bad.span"), 7*24*time.Hour
	}
	now := v.config.Clock.Now().UTC()
	data.From, data.To = hours.Of(now.Add(-back), now, now)
	ask := url.Values{"from": {data.From.Format(time.RFC3339)}, "per": {"day"}, "by": {data.By}}
	usage, err := adminapi.GetUsage.Call(v.r.Context(), v.admin(), ask)
	if err != nil {
		return err
	}
	if v.exporting() {
		rows := [][]any{{"day", "account", "name", "requests", "messagesIn", "bytesIn", "messagesOut", "bytesOut", "messagesDeleted", "byteSeconds", "accountName"}}
		for _, r := range usage.Rows {
			rows = append(rows, []any{formatTimestamp(r.Time), r.Account, nameOf(&r), r.Requests, r.In, r.InBytes, r.Out, r.OutBytes, r.Deleted, r.ByteSeconds, r.AccountName})
		}
		return v.export("usage", usage, rows)
	}
	sums := map[[5]string]*adminapi.UsageRow{}
	for _, r := range usage.Rows {
		data.Sum.Add(&r.Counts)
		of := [...]string{r.Account, r.Queue, r.Topic, r.Subscription, r.ID}
		if sum := sums[of]; sum != nil {
			sum.Add(&r.Counts)
		} else {
			sums[of] = &r
		}
	}
	for _, r := range sums {
		data.Rows = append(data.Rows, *r)
	}
	slices.SortFunc(data.Rows, func(a, b adminapi.UsageRow) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), strings.Compare(nameOf(&a), nameOf(&b)))
	})
	data.Rows, data.Paging = paged(v, data.Rows)
	return v.renderPage("usage", v.t("menu.usage"), data)
}

// nameOf returns the name of a row's subject. For a queue or topic that was deleted long ago, only the ID is known.
func nameOf(r *adminapi.UsageRow) string {
	switch {
	case r.Subscription != "":
		return r.Topic + "/" + r.Subscription
	case r.Topic != "":
		return r.Topic
	}
	return cmp.Or(r.Queue, r.ID, r.Account)
}
