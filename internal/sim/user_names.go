package sim

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// This file checks that a site keeps the name of a deleted user, whether it has deleted the user itself, has adopted the deletion from the
// other site, or has merged it as a revocation.

// createdUser is a user that the simulated operator has tried to create.
type createdUser struct {
	api.User
	knownTo []*meta.State // the states that have had the user; a restored site has another state
}

// replaceUser returns the commands that delete the users that a site has, and create the next user.
func (l *keyLedger) replaceUser(at *site) (commands []meta.Command) {
	for _, u := range at.metadata.table().Users(owner) {
		commands = append(commands, &meta.DeleteUser{Number: u.Number})
	}
	u := api.User{Number: sprint(1000 + len(l.users)), Account: owner, Name: sprint("user", len(l.users)), Enabled: true}
	l.users = append(l.users, &createdUser{User: u})
	return append(commands, &meta.CreateUser{User: u})
}

func (l *keyLedger) checkNames(s *site) {
	state := s.metadata.state
	for _, u := range l.users {
		switch known := slices.Contains(u.knownTo, state); {
		case known && state.UserName(u.Number) != u.Name:
			l.w.violation("name of a user is lost", "site %d has had %s, and no longer knows its name", s.id, u.Name)
		case !known && state.User(u.Number) != nil:
			u.knownTo = append(u.knownTo, state)
		}
	}
}
