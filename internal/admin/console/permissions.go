package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// mainActions are the representative queue actions that the permissions page shows.
var mainActions = []string{"SendMessage", "ReceiveMessage", "PeekMessage", "StartJob", "SetQueueAttributes", "DeleteQueue"}

// permissionsPage shows the permissions of users on a queue. Only operators and account administrators see the permissions of other users.
type permissionsPage struct {
	Actions []string
	Users   [][]adminapi.ExplainResult // for each user, one answer per action
	Paging
	Shares []adminapi.Share
}

func (v *pageRequest) permissions(q *queueHead) error {
	data := &permissionsPage{Actions: mainActions}
	v.Commands = []string{"cmq access explain --key " + shellQuote(v.Key) + " SendMessage " + q.Name}
	if !v.Manages {
		return v.renderPage("permissions", q.Name, data)
	}
	users, noUsers := v.usersOf(v.Account)
	shares, err := adminapi.ListShares.Call(v.r.Context(), v.admin(), nil)
	if err = cmp.Or(noUsers, err); err != nil {
		return err
	}
	data.Shares = slices.DeleteFunc(shares.Shares, func(s adminapi.Share) bool {
		return s.Owner != v.Account || s.Offered || !strings.EqualFold(s.Queue, q.Name)
	})
	users, data.Paging = paged(v, users)
	for _, u := range users {
		row := make([]adminapi.ExplainResult, len(mainActions))
		for i, action := range mainActions {
			question := &adminapi.ExplainRequest{Account: v.Account, User: u.Number, Action: action, Resource: q.Name}
			row[i], err = adminapi.ExplainAccess.Call(v.r.Context(), v.admin(), question)
			if err != nil {
				return err
			}
		}
		data.Users = append(data.Users, row)
	}
	return v.renderPage("permissions", q.Name, data)
}
