package app

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// A command that has an access key only in its environment or context must find out whether the key is an account administrator's. An
// administrator's command must never run as an operator, because it would change the first account. But operators' scripts often have an
// application's key in their environment, and must work even if that key or its endpoint does not.

// probeTimeout limits the question whether the access key is an administrator's. An operator waits this long if the endpoint is down.
const probeTimeout = 3 * time.Second

// isAdministrator asks the endpoint about the access key. If the endpoint does not confirm the key, it asks the admin address, and fails
// unless the answer rules out an administrator.
func (x *accountAccess) isAdministrator(o *Operator) (bool, error) {
	target, _ := o.App.ResolveTarget() // probe returns the error
	if target.SecretID == "" {
		if name := o.App.Env("CMQ_CONTEXT"); name != "" {
			if _, _, err := o.App.SavedContext(name); err != nil {
				return false, fmt.Errorf("%w\n%s", err, useAdminFlag(o))
			}
		}
		return false, nil
	}
	failure := x.probe(o.App)
	if failure == nil {
		return x.caller.Administrator, nil
	}
	operator := *o
	operator.account, operator.ResponderAnnounced = nil, true
	keys := keyLookup{o: &operator, administrators: map[string][]string{}}
	reason, err := keys.mayBeAdministrator(x.cmd.Context(), target.SecretID, adminapi.CodeOf(failure) == adminapi.CodeThrottled)
	switch {
	case err != nil && exit.Code(failure) == exit.Usage: // the client settings are incomplete, so the admin address gives the exit code
		return false, fmt.Errorf("%w\nthe access key was not used: %v", err, failure)
	case err != nil:
		return false, fmt.Errorf("%w\nthe command did not run as an operator either: %v", failure, err)
	case reason != "":
		return false, fmt.Errorf("%w\nthe command did not run, because %s; %s", failure, reason, useAdminFlag(o))
	}
	return false, nil
}

func useAdminFlag(o *Operator) string { return "to act as an operator, add --admin " + o.Admin }

// probe asks the endpoint for the user of the access key, and sets x.caller.
func (x *accountAccess) probe(a *App) error {
	ctx, cancel := context.WithTimeout(x.cmd.Context(), probeTimeout)
	defer cancel()
	return x.call(a, func(c *adminapi.Client) error {
		caller, err := adminapi.GetCaller.Call(ctx, c, nil)
		if err == nil {
			x.caller = &caller
		} else if errors.Is(err, context.DeadlineExceeded) {
			err = &adminapi.UnreachableError{URL: c.URL, Err: fmt.Errorf("no response within %v", probeTimeout)}
		}
		return err
	})
}

// administratorPreset is policy.AccountAdmin; this package may not import that one.
const administratorPreset = "account-admin"

// keyLookup looks up access keys at the admin address.
type keyLookup struct {
	o              *Operator
	administrators map[string][]string // the names of users, by account
}

// mayBeAdministrator returns the reason why the key with this id is or may be an administrator's, or "" if it is not. valid says that the
// endpoint has accepted the key's signature.
func (l *keyLookup) mayBeAdministrator(ctx context.Context, id string, valid bool) (reason string, err error) {
	list, err := Get(ctx, l.o, adminapi.ListKeys, nil)
	if adminapi.CodeOf(err) == adminapi.CodeUnknownEndpoint { // release 0.1.0 has no administrators
		return "", nil
	} else if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(list.Keys, func(k adminapi.Key) bool { return k.ID == id }); i >= 0 {
		return l.describeAdministrator(ctx, id, list.Keys[i].Account, list.Keys[i].User)
	}
	if valid {
		return fmt.Sprintf("key %s belongs to another cluster than the admin address", id), nil
	}
	for _, k := range list.Keys {
		reason, err = l.describeAdministrator(ctx, k.ID, k.Account, k.User)
		if err != nil {
			return "", err
		} else if reason != "" {
			return l.describeUnknownKey(ctx, id)
		}
	}
	return "", nil // the cluster has no administrator whose key id could have been mistyped
}

// describeUnknownKey is mayBeAdministrator for an unknown id in a cluster with administrators. The audit log tells the user of a deleted key.
func (l *keyLookup) describeUnknownKey(ctx context.Context, id string) (string, error) {
	page, err := Get(ctx, l.o, adminapi.ListAuditRecords, url.Values{"only": {"changes"}, "search": {id}})
	if err != nil {
		return "", err
	}
	for _, r := range page.Records {
		if r.Action == "DeleteKey" && r.On == "key "+id {
			return l.describeAdministrator(ctx, id, r.Owner, r.TargetUser)
		}
	}
	return fmt.Sprintf("the key id %s is unknown, and may be a mistyped id of an account administrator", id), nil
}

// describeAdministrator returns a text that names the user of a key if that user is an administrator, and "" otherwise.
func (l *keyLookup) describeAdministrator(ctx context.Context, id, account, user string) (string, error) {
	if account == "" || user == "" {
		return "", nil
	}
	if _, known := l.administrators[account]; !known {
		list, err := Get(ctx, l.o, adminapi.ListPolicies, url.Values{"account": {account}})
		if err != nil && adminapi.CodeOf(err) != adminapi.CodeNotFound { // the account of a deleted key may be deleted too
			return "", err
		}
		l.administrators[account] = nil
		for _, p := range list.Policies {
			if p.Preset && p.Name == administratorPreset {
				l.administrators[account] = p.Users
			}
		}
	}
	if !slices.Contains(l.administrators[account], user) {
		return "", nil
	}
	return fmt.Sprintf("key %s belongs to user %s, an administrator of account %s", id, user, account), nil
}
