package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// transactionsPage lists the prepared messages of a queue.
type transactionsPage struct {
	Prepared []api.Prepared
	After    api.MsgID // the next page starts after this ID; 0 if there is no next page
}

func (v *pageRequest) transactions(q *queueHead) error {
	after, _ := v.parseLocalID(v.formValue("after")) // without a valid ID, start at the first message
	ask := &api.ListPrepared{Max: pageSize, After: after, Undecided: v.formValue("undecided") != ""}
	reply, err := v.callAndWait(frontend.ListPreparedMessages, q.Name, ask)
	if err != nil {
		return err
	}
	data := &transactionsPage{Prepared: reply.Prepared}
	if len(data.Prepared) == pageSize {
		data.After = data.Prepared[pageSize-1].ID
	}
	v.Commands = []string{"cmq queue undecided " + q.Name}
	if !ask.Undecided {
		v.Commands[0] += " --all"
	}
	return v.renderPage("transactions", q.Name, data)
}

// alreadyDecided names the first message that is known to be prepared no longer, or returns "".
func (v *pageRequest) alreadyDecided(q *queueHead, decisions []api.Decision) string {
	if v.Denied("ListPreparedMessages", q.Name) != "" {
		return ""
	}
	for _, d := range decisions {
		reply, err := v.callAndWait(frontend.ListPreparedMessages, q.Name, &api.ListPrepared{Max: 1, After: d.ID - 1})
		if err != nil {
			return ""
		}
		if len(reply.Prepared) == 0 || reply.Prepared[0].ID != d.ID {
			return v.t("decide.already", d.ID)
		}
	}
	return ""
}

// decide commits the selected messages, or rolls them back.
func (v *pageRequest) decide(q *queueHead) error {
	ids, commit := v.r.PostForm["id"], v.formValue("do") == "commit"
	if len(ids) == 0 || len(ids) > pageSize {
		return v.localizedError("bad.selection", pageSize)
	}
	var decisions []api.Decision
	for _, text := range ids {
		id, ok := v.parseLocalID(text)
		if !ok {
			return v.localizedError("bad.id")
		}
		decisions = append(decisions, api.Decision{ID: id, Commit: commit})
	}
	verb, button, says := "rollback", "decide.rollback", "decide.rollbackAbout"
	if commit {
		verb, button, says = "commit", "decide.commit", "decide.commitAbout"
	}
	c := &confirmation{
		Title: q.Name + " · " + v.t(button), Button: v.t(button), Harmless: commit,
		Says:    []string{v.t(says, len(ids)), v.t("decide.messages", strings.Join(ids, ", "))},
		Command: "cmq queue decide " + q.Name + " " + verb + " " + strings.Join(ids, " "),
		Why:     v.Denied("ConfirmTransaction", q.Name), Check: func() string { return v.alreadyDecided(q, decisions) },
	}
	if !v.confirmed(c) {
		return nil
	}
	var failed []string
	done := 0
	for batch := range slices.Chunk(decisions, v.config.Limits.ReceiveEntries) {
		reply, err := v.callAndWait(frontend.ConfirmTransaction, q.Name, &api.Decide{Decisions: batch})
		if err != nil && done == 0 {
			return err
		}
		if err != nil {
			failed = append(failed, fmt.Sprintf("%s, …: %s", batch[0].ID, v.errorText(err)))
			break
		}
		for i, refusal := range reply.Errors {
			if refusal != nil && !refusal.RepeatsDecision(commit) {
				failed = append(failed, fmt.Sprintf("%s: %s", batch[i].ID, v.errorText(refusal)))
			} else {
				done++
			}
		}
	}
	if len(failed) > 0 {
		return v.localizedError("decidePartly."+verb, done, len(ids), strings.Join(failed, "; "))
	}
	return v.redirectDone("access", "queue/"+q.Name+"/transactions")
}
