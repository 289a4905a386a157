package random

import (
	"errors"
	"fmt"
	"slices"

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
	aws := m.site.AWS(m.Addr.ID)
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
