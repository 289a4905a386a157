package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// A command that has an access key only in its environment or context must find out whether the key is an account administrator's. An
// administrator's command should not run as an operator, because it would change the first account. But operators
// also send and receive messages, so their scripts may have any key, endpoint or context in their environment. A
// command therefore runs as an operator unless the key is known to be an administrator's. If nothing is known
// about the key, the command says what it does.
//
// An unknown id is either unrelated to the cluster, or a mistake. It counts as a mistake if it was given with a flag, or if it resembles
// a key of the cluster. The command is then refused.

// probeTimeout limits the question whether the access key is an administrator's. An operator waits this long if the endpoint is down.
const probeTimeout = 3 * time.Second

// isAdministrator asks the endpoint about the access key. If the endpoint does not confirm the key, it asks the admin address, and fails
// if the key belongs to an administrator there.
func (x *accountAccess) isAdministrator(o *Operator) (bool, error) {
	target, failure := o.App.ResolveTarget()
	if target.SecretID != "" || target.IsTemporary() {
		failure = x.probe(o.App)
	} else if _, _, err := o.App.SavedContext(o.App.Env("CMQ_CONTEXT")); err == nil && target.SecretKey == "" { // no access key is configured
		return false, nil
	} else if meant := o.App.similarContext(o.App.Env("CMQ_CONTEXT")); err != nil && meant != "" {
		return false, exit.Usagef("%v\nthe command did not run, because CMQ_CONTEXT looks like a mistyped %q; to act as an operator, add --admin %s",
			err, meant, o.Admin)
	}
	if failure == nil {
		return x.caller.Administrator, nil
	}
	loggedIn, ownRole := target.Renew != nil && target.SecretID != "", target.RoleARN != "" && target.RoleARN != o.App.Env("AWS_ROLE_ARN")
	if loggedIn || ownRole { // the role is meant for cmq, and may be an administrator's
		return false, fmt.Errorf("%w\nthe command did not run; to act as an operator, add --admin %s", failure, o.Admin)
	}
	found, err := lookUpKey(x.cmd.Context(), o, target)
	switch {
	case err != nil && exit.Code(failure) == exit.Usage: // the client settings are incomplete, so the admin address gives the exit code
		return false, fmt.Errorf("%w\nthe access key was not used: %v", err, failure)
	case err != nil:
		return false, fmt.Errorf("%w\nthe command did not run as an operator either: %v", failure, err)
	case found.administrator:
		return false, fmt.Errorf("%w\nthe command did not run, because key %s belongs to user %s, an administrator of account %s; "+
			"to act as an operator, add --admin %s", failure, target.SecretID, found.user, found.account, o.Admin)
	case !found.known && found.similar != "":
		return false, fmt.Errorf("%w\nthe command did not run, because the access key looks like a mistyped form of key %s; "+
			"correct it, or add --admin %s to act as an operator", failure, found.similar, o.Admin)
	case !found.known:
		reason, _, _ := strings.Cut(failure.Error(), "\n")
		fmt.Fprintf(o.App.Stderr, "cmq: running as an operator on %s at %s, because the client settings do not work (%s); "+
			"to choose explicitly, use --admin or --endpoint\n", cmp.Or(found.node, "the node"), o.Admin, reason)
		o.ResponderAnnounced = true
	}
	return false, nil
}

// requireKnownID fails if the cluster does not have the key of --secret-id. It is for a command that also has an operator's flags, and so
// does not sign with that key.
func (x *accountAccess) requireKnownID(o *Operator) error {
	found, err := lookUpKey(x.cmd.Context(), o, o.App.Target)
	if err == nil && !found.known {
		return exit.Usagef("the command did not run, because the cluster at %s has no access key with the id in --secret-id; "+
			"correct the id, or remove --secret-id to act as an operator", o.Admin)
	}
	return err
}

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

// keyOwner is what the admin address knows about an access key.
type keyOwner struct {
	node          string // the node that has responded, and its cluster
	known         bool   // the cluster has the key, or its audit log shows the key's deletion
	account, user string
	administrator bool
	similar       string // if the key is not known: the id of a key that the user has probably meant, or ""
}

// lookUpKey looks up the target's access key at the admin address. The key may be empty.
func lookUpKey(ctx context.Context, o *Operator, target connection.Target) (found keyOwner, err error) {
	o = new(*o)
	o.account, o.ResponderAnnounced = nil, true
	id := target.SecretID
	var list adminapi.Keys
	err = o.Call(func(c *adminapi.Client) error {
		c.OnResponse = func(node string, _ []string) { found.node = node }
		list, err = adminapi.ListKeys.Call(ctx, c, nil)
		return err
	})
	if err != nil || id == "" {
		return found, err
	}
	if i := slices.IndexFunc(list.Keys, func(k adminapi.Key) bool { return k.ID == id }); i >= 0 {
		found.known, found.account, found.user = true, list.Keys[i].Account, list.Keys[i].User
	} else if r := findKeyDeletion(ctx, o, id); r != nil {
		found.known, found.account, found.user = true, r.Owner, r.TargetUser
	} else if i := slices.IndexFunc(list.Keys, func(k adminapi.Key) bool { return isDamagedID(id, k.ID) || target.SecretKey == k.ID }); i >= 0 {
		found.similar = list.Keys[i].ID // the id and the secret may be swapped
	}
	if found.account == "" || found.user == "" {
		return found, nil
	}
	policies, err := Get(ctx, o, adminapi.ListPolicies, url.Values{"account": {found.account}})
	if adminapi.CodeOf(err) == adminapi.CodeNotFound { // the account of a deleted key may be deleted too
		return found, nil
	}
	for _, p := range policies.Policies {
		if p.Preset && p.Name == administratorPreset {
			found.administrator = slices.Contains(p.Users, found.user)
		}
	}
	return found, err
}

// The shortest parts of a key id that identify the key. Generated ids have 16 random hexadecimal digits after the prefix AKID.
const (
	minIDPart  = 6
	minIDStart = len("AKID") + 3
)

// isDamagedID reports whether given is the id known with mistakes of typing or copying: other case, spaces or quotes around it, a
// missing or additional part, or at most one wrong character in four.
func isDamagedID(given, known string) bool {
	if len(given) >= minIDStart && strings.HasPrefix(known, given) {
		return true
	}
	normalize := func(id string) string {
		return strings.TrimPrefix(strings.ToLower(strings.Trim(id, " \t\r\n\"'")), "akid")
	}
	given, known = normalize(given), normalize(known)
	if min(len(given), len(known)) >= minIDPart && (strings.Contains(given, known) || strings.Contains(known, given)) {
		return true
	}
	return nearest.Distance(given, known) <= len(known)/4
}

// similarContext returns the name of a saved context of which name is a mistyped form, or "".
func (a *App) similarContext(name string) string {
	all, _, _ := a.LoadContexts() // an unreadable file has no contexts
	for _, saved := range slices.Sorted(maps.Keys(all.Contexts)) {
		if name != "" && nearest.Word(strings.ToLower(strings.TrimSpace(name)), []string{strings.ToLower(saved)}) != "" {
			return saved
		}
	}
	return ""
}

// findKeyDeletion returns the audit record of a key's deletion. It returns nil if it finds none within probeTimeout, or if the audit log
// cannot be read: an operator's command must not depend on that log.
func findKeyDeletion(ctx context.Context, o *Operator, id string) *adminapi.AuditRecord {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	page, err := Get(ctx, o, adminapi.ListAuditRecords, url.Values{"only": {"changes"}, "search": {id}})
	if err != nil {
		return nil
	}
	for _, r := range page.Records {
		if r.Action == "DeleteKey" && r.On == "key "+id {
			return &r
		}
	}
	return nil
}
