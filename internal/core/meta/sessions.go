package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// maxSignedOut is the maximum number of signed-out sessions recorded for one access key. A further sign-out ends all sessions of the
// key by raising its epoch, which needs no list.
const maxSignedOut = 128

// MaxSignedOutOfRule replaces maxSignedOut for a trust rule, which a whole department may share.
const MaxSignedOutOfRule = 1024

// EndSession records that the user of a console session has signed out. For a trust rule, the session may also be a temporary key.
type EndSession struct {
	Key     string // id of the access key
	Session api.ConsoleSession
}

func (c *EndSession) fields(f *form) {
	text(f, &c.Key)
	consoleSession(f, &c.Session)
}

func consoleSession(f *form, s *api.ConsoleSession) {
	unsigned(f, &s.ID)
	signed(f, &s.Expires)
}

func endedSessions(f *form, e *api.EndedSessions) {
	unsigned(f, &e.Epoch)
	for i := range codec.List(&f.Form, &e.SignedOut, 2) {
		consoleSession(f, &e.SignedOut[i])
	}
}

func (c *EndSession) execute(s *State) Result {
	h := s.KeyHistory(c.Key)
	key, known := sortedmap.Get(s.keys, c.Key)
	if !known || slices.Contains(h.Sessions.SignedOut, c.Session) {
		return Result{}
	}
	now := s.wallTime().Unix()
	unexpired := slices.DeleteFunc(slices.Clone(h.Sessions.SignedOut), func(one api.ConsoleSession) bool { return one.Expires <= now })
	if len(unexpired) < maxSignedOut || key.IsRule() && len(unexpired) < MaxSignedOutOfRule {
		h.Sessions.SignedOut = append(unexpired, c.Session)
		sortedmap.Set(s.histories, c.Key, &h)
	} else {
		s.endAllSessions(key)
	}
	s.changed()
	return Result{}
}

// endAllSessions ends the console sessions of a key. A rule keeps its list, because temporary keys do not depend on the epoch.
func (s *State) endAllSessions(key *api.AccessKey) {
	h := s.KeyHistory(key.ID)
	h.Sessions.Epoch++
	if !key.IsRule() {
		h.Sessions.SignedOut = nil
	}
	sortedmap.Set(s.histories, key.ID, &h)
}

// disabledKeysBefore returns the access keys that are unusable now, if c is a command that may enable a key, a user or an account.
func (s *State) disabledKeysBefore(c Command) (ids []string) {
	if s.level < featureSessionRevocation {
		return nil
	}
	switch c.(type) {
	case *EnableKey, *EnableUser, *EnableAccount, *AdoptRecords:
		sortedmap.Scan(s.keys, func(id string, key *api.AccessKey) bool {
			if !s.Usable(key) {
				ids = append(ids, id)
			}
			return true
		})
	}
	return ids
}

// endSessionsOfEnabled ends the sessions of the keys that were disabled and are now usable again. The console refuses a session
// while its key is disabled, and would otherwise accept the session again. Ending sessions on enabling, not on disabling, also
// covers keys that were disabled below featureSessionRevocation.
func (s *State) endSessionsOfEnabled(wereDisabled []string) {
	for _, id := range wereDisabled {
		if key, known := sortedmap.Get(s.keys, id); known && s.Usable(key) {
			s.endAllSessions(key)
		}
	}
}
