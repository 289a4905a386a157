package console

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// pageSize is how many rows a list has on one page.
const pageSize = 50

// Paging says which part of a list is shown.
type Paging struct {
	Page  int // the first one is 1
	Pages int
	First int // number of the first row that is shown
	Last  int
	Of    int // rows in all
}

func newPaging(page, shown, total int) Paging {
	return Paging{Page: page, Pages: (total + pageSize - 1) / pageSize, First: (page-1)*pageSize + min(1, shown), Last: (page-1)*pageSize + shown, Of: total}
}

// Before and After are the neighbours of the page; 0: there is none.
func (p Paging) Before() int { return p.Page - 1 }

// After is the next page; 0: there is none.
func (p Paging) After() int {
	if p.Page >= p.Pages {
		return 0
	}
	return p.Page + 1
}

// pageAsked is the page that a request wants.
func (v *visit) pageAsked() int {
	page, err := strconv.Atoi(v.r.FormValue("page"))
	if err != nil || page < 1 || page > 1<<20 {
		return 1
	}
	return page
}

// queueList is the page of all queues.
type queueList struct {
	*cmq.LoadList
	Paging
	Search, Sort string
	Columns      []string // of cmq.LoadOrders
	NoQueue      string   // why the visitor may not make one; empty: he may
}

func (v *visit) queues() {
	v.Menu = "queues"
	data := &queueList{Search: v.r.FormValue("search"), Sort: v.r.FormValue("sort"), Columns: cmq.LoadOrders, NoQueue: v.may(access.CreateQueue, "new")}
	if !slices.Contains(cmq.LoadOrders, data.Sort) {
		data.Sort = "name"
	}
	page := v.pageAsked()
	var err error
	if data.LoadList, err = v.loads(cmq.LoadOrder{Search: data.Search, By: data.Sort, Offset: (page - 1) * pageSize, Limit: pageSize}); err != nil {
		v.refuse(err)
		return
	}
	data.Paging = newPaging(page, len(data.Queues), data.Total)
	command := "cmq queue list --sort " + data.Sort
	if data.Search != "" {
		command += " --search " + quote(data.Search)
	}
	v.Commands = []string{command}
	v.show(http.StatusOK, "queues", v.t("menu.queues"), data)
}
