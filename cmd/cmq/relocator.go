package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// relocator has a cluster move, split or merge, and waits for the end. All that it asks can be asked again, of any node.
type relocator struct {
	*operator
	others []string // admin addresses, for when its own fails
	known  bool     // the cluster has answered, so a failure is not of the address
	said   string   // on standard error, last
}

const (
	// askPause is the time before a request is repeated.
	askPause = 200 * time.Millisecond
	// outage is for how long a cluster that has answered may fail to, or say "not yet".
	outage = time.Minute
	// progressPause is how often it is said that a relocation goes on.
	progressPause = 5 * time.Second
)

// run is a command that moves, splits or merges.
func (r *relocator) run(ctx context.Context, c adminapi.PlacementChange, dry, wait bool) error {
	a := r.app
	c.Try = true
	l, err := r.change(ctx, c)
	if err != nil {
		return err
	}
	if m := l.Relocation; m != nil && m.Stage == adminapi.Planned {
		if dry {
			return a.tell(l, append(preview(l, &c), "nothing was changed; without --dry-run this is done")...)
		}
		r.sayAll(preview(l, &c))
		if len(c.To) == 0 { // what was shown is done
			c.To, c.Shards = setsOf(m.To), 0
		}
	} else if m != nil && wait && !dry {
		r.say("under way already: " + headline(m))
	}
	if c.Try = dry; !dry {
		if l, err = r.change(ctx, c); err != nil {
			return r.perhaps(ctx, err)
		}
	}
	switch m := l.Relocation; {
	case m == nil:
		return a.tell(l, "nothing to do: "+whereItIs(l))
	case dry || !wait:
		return a.tell(l, "under way: "+headline(m), "see how far it is with: cmq cluster moves"+r.flags(""))
	}
	return r.finish(ctx, l)
}

// finish waits for the end of the relocation, and says how it ended and where the queue is.
func (r *relocator) finish(ctx context.Context, l *adminapi.Layout) error {
	m, err := r.await(ctx, l.Relocation)
	if err != nil {
		return err
	}
	if m.Stage == cmq.GivenUp.String() {
		return givenUp(m)
	}
	now := new(adminapi.Layout)
	if r.ask(ctx, layoutPath(l.Subject), nil, now) != nil { // it may be deleted
		l.Relocation = m
		return r.app.tell(l, "finished in "+took(m))
	}
	now.Relocation = m
	return r.app.tell(now, fmt.Sprintf("finished in %s: %s", took(m), whereItIs(now)))
}

func givenUp(m *adminapi.Relocation) error {
	return fmt.Errorf("the %s of %s was given up: %s; it is where it was, on %s", m.Verb, m.Name, m.Why, setNames(m.From))
}

// perhaps is the error of a change whose answer may have been lost.
func (r *relocator) perhaps(ctx context.Context, err error) error {
	if ctx.Err() == nil && !errors.As(err, new(unreachableError)) {
		return err
	}
	return fmt.Errorf("%w\nit may have begun all the same; repeat the command, or look: cmq cluster moves%s", err, r.flags(""))
}

// await gives the relocation when it is over.
func (r *relocator) await(ctx context.Context, m *adminapi.Relocation) (*adminapi.Relocation, error) {
	path := fmt.Sprintf("%s?id=%d&epoch=%d", adminapi.RelocationsPath, m.ID, m.Epoch)
	for shown := time.Now(); !m.Over(); {
		now := new(adminapi.Relocation)
		switch err := r.ask(ctx, path, nil, now); {
		case ctx.Err() != nil:
			fmt.Fprintf(r.app.stderr, "cmq: the %s goes on\n     look:    cmq cluster moves%s\n     cancel:  %s\n", m.Verb, r.flags(""), r.cancelCommand(m.Subject))
			return nil, quietError(exitInterrupted)
		case err != nil:
			return nil, fmt.Errorf("%w\nthe %s does not depend on this command; see how it ends with: cmq cluster moves%s", err, m.Verb, r.flags(""))
		}
		switch m = now; {
		case m.Over():
		case len(m.Waits) > 0:
			r.say(progressOf(m))
		case time.Since(shown) >= progressPause:
			shown = time.Now()
			r.say(fmt.Sprintf("%s, after %s", progressOf(m), time.Since(m.Began).Round(time.Second)))
		}
	}
	return m, nil
}

func (r *relocator) cancelCommand(s adminapi.Subject) string {
	command := "cmq cluster moves cancel " + s.Name
	if s.Topic {
		command += " --topic"
	}
	return command + r.flags(s.Account)
}

// flags are those that a command needs to reach the same cluster and account, as far as they are no secrets.
func (r *relocator) flags(account string) (flags string) {
	if account != "" && account != cmq.FirstAccount {
		flags = " --account " + account
	}
	if r.app.ran.Flags().Changed("admin") {
		flags += " --admin " + shellWord(r.admin)
	}
	return flags
}

// say tells how it goes, unless that is what was told last.
func (r *relocator) say(line string) {
	if line != r.said {
		r.said = line
		fmt.Fprintln(r.app.stderr, "cmq: "+line)
	}
}

// sayAll prints what is about to happen, for people.
func (r *relocator) sayAll(lines []string) {
	if r.app.output != "json" {
		_ = r.app.tell(nil, lines...) // what is printed at the end fails too
	}
}

func (r *relocator) change(ctx context.Context, c adminapi.PlacementChange) (*adminapi.Layout, error) {
	body, _ := json.Marshal(c) // numbers and words
	l := new(adminapi.Layout)
	if err := r.ask(ctx, adminapi.PlacementPath, body, l); err != nil {
		return nil, err
	}
	r.others, l.Admins = l.Admins, nil
	return l, nil
}

// ask repeats a request until it is answered or refused: a POST if it has a body.
func (r *relocator) ask(ctx context.Context, path string, body []byte, answer any) error {
	for end := time.Now().Add(cmp.Or(r.app.patience, outage)); ; {
		status, err := askOnce(ctx, r.operator, path, body, answer)
		failed := r.known && (status == 0 || status == http.StatusServiceUnavailable)
		if r.known = r.known || err == nil; failed && r.askOthers(ctx, path, body, answer) {
			return nil
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case !failed && status != http.StatusLocked:
			return err
		case time.Now().After(end) && failed:
			return unreachableError{err}
		case time.Now().After(end):
			return err
		case failed:
			r.say("waits: the cluster does not answer; it is asked again")
		case time.Until(end) < cmp.Or(r.app.patience, outage)-time.Second: // most are over before anybody could read it
			r.say("waits: " + err.Error())
		}
		select {
		case <-time.After(askPause):
		case <-ctx.Done():
		}
	}
}

// askOthers reports whether one of the other nodes has answered. Their refusals do not count: this machine may have no rights there.
func (r *relocator) askOthers(ctx context.Context, path string, body []byte, answer any) bool {
	for _, admin := range r.others {
		other := *r.operator
		other.admin = admin
		if _, err := askOnce(ctx, &other, path, body, answer); err == nil {
			return true
		}
	}
	return false
}

// askOnce sends one request. The status is 0 if there was no answer.
func askOnce(ctx context.Context, o *operator, path string, body []byte, answer any) (status int, err error) {
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	status, text, err := o.call(ctx, method, path, body)
	switch {
	case err != nil:
		return 0, err
	case status != http.StatusOK:
		return status, o.refusal(status, text)
	case json.Unmarshal(text, answer) != nil:
		return status, o.noAdmin()
	}
	return status, nil
}
