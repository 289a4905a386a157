package random

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

const keyAccepted = "deleted key accepted"

func (r *run) revoke(a arguments) error {
	res, m := r.resource(a[0]), r.machine(a[1])
	change := &adminapi.KeyChange{Do: "delete", ID: res.key.ID, Force: true}
	_, err := adminapi.ChangeKey.Call(r.context(), m.admin(), change)
	if err == nil {
		res.revokedAt, res.revokedBy = r.now(), m.site
	}
	return err
}

// makeTemporary gives the resource a temporary key, whose subject is the resource's name.
func (r *run) makeTemporary(res *resource) {
	m := r.machine("a1")
	changeUser := func(change adminapi.UserChange) error {
		change.User = res.name
		return errorOf(adminapi.ChangeUser.Call(r.context(), m.admin(), &change))
	}
	require.NoError(r.t, r.setUp(func() error {
		_ = changeUser(adminapi.UserChange{Do: "create"}) // the grant fails unless some attempt has created the user
		return changeUser(adminapi.UserChange{Do: "grant", Grant: adminapi.Grant{Policy: "producer"}})
	}))
	trusts := adminapi.TrustConditions{Issuer: r.issuer.Name, Audience: "cmq", Claims: map[string]string{"sub": res.name}}
	var rule adminapi.TrustRule
	require.NoError(r.t, r.setUp(func() (err error) {
		request := &adminapi.NewTrustRule{User: res.name, TrustConditions: trusts}
		rule, err = adminapi.AddTrustRule.Call(r.context(), m.admin(), request)
		return err
	}))
	res.key = r.platform.issueKey(m, rule, res.name)
	r.requireAccepted(m, res)
}

func (r *run) requireAccepted(m *machine, res *resource) {
	require.NoError(r.t, r.setUp(func() error {
		if !r.accepts(m, res) {
			return fmt.Errorf("%v refuses the new key %s", m, res.name)
		}
		return nil
	}))
}

func signInName(subject string) string { return subject + "@example.com" }

// block blocks a name with which the subject of a key has signed in. If that does not cover the sub, it blocks the sub.
func (r *run) block(a arguments) error {
	res, m := r.resource(a[0]), r.machine(a[1])
	name := signInName(res.name)
	r.platform.recordSignIn(m, res.name)
	blocked, err := adminapi.BlockSubject.Call(r.context(), m.admin(), &adminapi.SubjectBlock{Subject: name})
	if err == nil && len(blocked.Subs) == 0 {
		_, err = adminapi.BlockSubject.Call(r.context(), m.admin(), &adminapi.SubjectBlock{Subject: res.name})
	}
	if err == nil {
		res.revokedAt, res.revokedBy = r.now(), m.site
	}
	return err
}

// narrowRule widens the rule of a temporary key in place, and then excludes the key's subject, which replaces the rule.
func (r *run) narrowRule(a arguments) error {
	res, m := r.resource(a[0]), r.machine(a[1])
	for i, subject := range []string{res.name + "*", "another"} {
		_, err := adminapi.SetTrustRule.Call(r.context(), m.admin(), &adminapi.TrustRuleChange{
			ID: api.StoredKeyID(res.key.ID), AllowOpen: true, EndCredentials: i > 0,
			Issuer: r.issuer.Name, Audience: "cmq", Claims: map[string]string{"sub": subject},
		})
		if err != nil {
			return err
		}
	}
	res.revokedAt, res.revokedBy = r.now(), m.site
	return nil
}

// checkRevoked tries a deleted key at each node of the site that has deleted it. If that site serves the queues,
// it also tries the other site, which forwards the requests.
func (r *run) checkRevoked(a arguments) error {
	res := r.resource(a[0])
	if res.revokedBy == nil {
		return errors.New("the key has not been deleted")
	}
	machines := res.revokedBy.machines
	if len(r.sites) > 1 && r.active == res.revokedBy && !r.forced() {
		machines = slices.Concat(machines, r.otherSite(r.active).machines)
	}
	concurrently(machines, func(m *machine) {
		now := r.now()
		r.count("checked: a deleted key at a node", 1)
		if r.accepts(m, res) {
			r.report(finding{keyAccepted, fmt.Sprintf("%s at %v after %v", res.name, m, now-res.revokedAt)})
		}
	})
	return nil
}

// accepts reports whether a node stores a message that is signed with the key.
func (r *run) accepts(m *machine, res *resource) bool {
	aws := m.aws()
	aws.KeyID, aws.Secret = res.key.ID, res.key.Secret
	response, _ := aws.Call(r.context(), "sqs", "SendMessage", "QueueUrl", res.queue, "MessageBody", "x")
	return response["MessageId"] != ""
}

// probeKey checks that no node of either site accepts a deleted key.
func (c caller) probeKey() error {
	if c.res.revokedBy == nil {
		return nil
	}
	if c.unlinked && c.res.revokedBy != c.active {
		c.exempt("the deletion of a key may have been lost with an unlinked site")
		return nil
	}
	for _, m := range c.nodes() {
		if c.accepts(m, c.res) {
			return fmt.Errorf("%v accepts %s", m, c.res.name)
		}
	}
	return nil
}
