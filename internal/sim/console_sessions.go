package sim

import (
	"math"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// This file checks that a console session that was ended at a site stays ended there, whatever metadata the site later adopts from
// the other site.

// endedSession is a session of an access key whose user has signed out at a site.
type endedSession struct {
	metadata *metadata // of the site; a restore replaces it
	key      string
}

// consoleSession is the session that the simulated user of each new key ends.
var consoleSession = api.ConsoleSession{ID: 1, Expires: math.MaxInt64}

// signOut ends a session of a key that the site has just created.
func (l *keyLedger) signOut(s *site, key string) {
	s.metadata.must(&meta.EndSession{Key: key, Session: consoleSession})
	l.signedOut = append(l.signedOut, endedSession{s.metadata, key})
	l.w.stats.hit("console sessions ended")
}

// checkSessions checks the ended sessions after the site's metadata has changed. Sessions of deleted keys are no longer tracked,
// because they end with their key.
func (l *keyLedger) checkSessions(s *site) {
	table := s.metadata.table()
	l.signedOut = slices.DeleteFunc(l.signedOut, func(e endedSession) bool { return e.metadata == s.metadata && table.Key(e.key) == nil })
	for _, e := range l.signedOut {
		ended := table.KeyHistory(e.key).Sessions
		byEpoch := ended.Epoch > 0 && !api.ValidRuleID(e.key) // the session of a rule may be a temporary key, which ignores the epoch
		if e.metadata == s.metadata && !byEpoch && !slices.Contains(ended.SignedOut, consoleSession) {
			l.w.violation("ended session returns", "a console session of %s was ended at site %d, and works there again", e.key, s.id)
		}
	}
}
