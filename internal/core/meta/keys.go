package meta

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// MaxKeys is the maximum number of access keys in a cluster.
const MaxKeys = 10_000

// PutKey adds an access key that does not expire. Below featureKeyManagement it also replaces a key with the same id.
type PutKey struct{ Key api.AccessKey }

// DeleteKey removes an access key. From featureKeyManagement on, it refuses to remove the last usable key of an account's root
// user.
type DeleteKey struct{ ID string }

// EnableKey enables or disables an access key. It refuses to disable the last usable key of an account's root user.
type EnableKey struct {
	ID      string
	Enabled bool
}

// RecordKeyUse sets the last-used time of access keys to the time of the batch. One entry covers many uses, because nodes report a key
// only once every few minutes.
type RecordKeyUse struct{ IDs []string }

// KeyHistory records the usage of an access key. A zero time means unknown.
type KeyHistory struct {
	Created time.Time
	Used    time.Time // the last reported use

	Sessions api.EndedSessions // from featureSessionRevocation on
}

func (c *EnableKey) fields(f *form) {
	text(f, &c.ID)
	f.Bool(&c.Enabled)
}

func (c *RecordKeyUse) fields(f *form) { texts(f, &c.IDs) }

// keyDetails encodes or decodes the fields of featureKeyDetailsInMetadata.
func keyDetails(f *form, k *api.AccessKey) {
	signed(f, &k.MaxDuration)
	names(f, &k.Creator.Issuer, &k.Creator.Key)
}

func hasDetails(k *api.AccessKey) bool { return k.MaxDuration != 0 || k.Creator != api.KeyCreator{} }

// isSameKey reports whether a command repeats the creation of a stored key. Commands do not contain the creator.
func isSameKey(stored, added api.AccessKey) bool {
	added.Creator = stored.Creator
	return stored == added
}

func validKey(k *api.AccessKey) bool { return k.ID != "" && k.Secret != "" && validOwner(k.Owner) }

func (c *PutKey) execute(s *State) Result {
	if !validKey(&c.Key) || c.Key.Expires < 0 {
		return Result{Err: api.ErrParameters}
	}
	old, known := sortedmap.Get(s.keys, c.Key.ID)
	switch {
	case known && isSameKey(*old, c.Key):
		return Result{}
	case s.level < featureKeyManagement:
	case known:
		return Result{Err: api.ErrKeyExists}
	case sortedmap.Len(s.keys) >= MaxKeys:
		return Result{Err: api.ErrKeyLimit}
	default:
		sortedmap.Set(s.histories, c.Key.ID, &KeyHistory{Created: s.nowTime()})
	}
	key := s.withCreator(c.Key)
	sortedmap.Set(s.keys, key.ID, &key)
	s.changedPermissions()
	return Result{}
}

func (s *State) dropKey(id string) {
	sortedmap.Delete(s.keys, id)
	sortedmap.Delete(s.histories, id)
	s.unmarkLocalKey(id)
}

func (c *DeleteKey) execute(s *State) Result {
	if err := c.check(s); err != nil {
		return Result{Err: err}
	}
	s.dropKey(c.ID)
	s.changedPermissions()
	return Result{}
}

func (c *DeleteKey) check(s *State) *api.Error {
	key, ok := sortedmap.Get(s.keys, c.ID)
	if !ok {
		return api.ErrKeyUnknown
	}
	if s.level >= featureKeyManagement && s.isLastUsableKey(key) {
		return api.ErrLastKey
	}
	return nil
}

func (c *EnableKey) execute(s *State) Result {
	old, ok := sortedmap.Get(s.keys, c.ID)
	switch {
	case !ok:
		return Result{Err: api.ErrKeyUnknown}
	case old.Enabled == c.Enabled:
		return Result{}
	case !c.Enabled && s.isLastUsableKey(old):
		return Result{Err: api.ErrLastKey}
	}
	key := *old
	key.Enabled = c.Enabled
	sortedmap.Set(s.keys, key.ID, &key)
	s.changedPermissions()
	return Result{}
}

// isLastUsableKey reports whether key is the last key that the root user of its account can use. Operators' keys are exempt, because
// operators have another way to authenticate.
func (s *State) isLastUsableKey(key *api.AccessKey) bool {
	if !key.Enabled || key.Owner == api.Operators || key.User != "" {
		return false
	}
	last := true
	now := time.UnixMilli(s.now + s.clockOffset)
	sortedmap.Scan(s.keys, func(id string, other *api.AccessKey) bool {
		last = id == key.ID || other.Owner != key.Owner || other.User != "" || !other.Enabled || other.Expired(now)
		return last
	})
	return last
}

func (c *RecordKeyUse) execute(s *State) Result {
	for _, id := range c.IDs {
		if _, ok := sortedmap.Get(s.keys, id); ok {
			h := s.KeyHistory(id)
			h.Used = s.nowTime()
			sortedmap.Set(s.histories, id, &h)
		}
	}
	s.changed()
	return Result{}
}

// KeyHistory returns the history of an access key, or the zero value if there is none.
func (t *tables) KeyHistory(id string) KeyHistory {
	if h, ok := sortedmap.Get(t.histories, id); ok {
		return *h
	}
	return KeyHistory{}
}
