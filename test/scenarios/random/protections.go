package random

import (
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/scenarios/fixture"
)

// encrypt restarts a node with a storage key.
func (r *run) encrypt(a arguments) error {
	m := r.machine(a[0])
	if m.down || m.keys != nil {
		return errors.New("the node is down, or has a key")
	}
	if err := r.canStop(m); err != nil {
		return err
	}
	keys := fixture.NewRingFile(r.t, secret.New())
	r.platform.stopNode(m)
	r.platform.startWithKeys(m, keys)
	m.keys, m.startedAt = keys.Ring, r.now()
	return nil
}

// reportBackup sends the last request of "cmq backup create".
func (r *run) reportBackup(a arguments) error {
	s, began := r.site(a[0]), time.Now()
	report := adminapi.BackupReport{Run: uint64(r.now()), Scheduled: true}
	if _, err := adminapi.RecordBackup.Call(r.context(), r.admin(s), &report); err != nil {
		return err
	}
	s.backedUp = began
	return nil
}

// checkProtections returns an error unless every node knows the last backup of its site, and which nodes encrypt.
func (r *run) checkProtections() error {
	for _, m := range r.nodes() {
		table := m.table()
		if last := table.Backups().Last; last.Add(time.Second).Before(m.site.backedUp) {
			return fmt.Errorf("%v has the backup of %v, but one of %v was acknowledged", m, last, m.site.backedUp)
		}
		for _, other := range m.site.machines {
			if storage := table.StateOf(other.Addr.ID).Storage; (storage.Mode == api.EncryptionOn) != (other.keys != nil) {
				return fmt.Errorf("%v has the wrong record %+v of %v", m, storage, other)
			}
		}
	}
	return nil
}
