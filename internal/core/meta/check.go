package meta

import (
	"github.com/opencmq/cmq/internal/api"
)

// checker is a command that can be checked without being executed. check must not change the State.
type checker interface {
	check(s *State) *api.Error
}

// Check returns the error with which a State that equals the table would refuse the command. It supports SetQueue,
// SetTopic, SetSubscription and DeleteKey.
func (t *Table) Check(c Command) *api.Error {
	checked, ok := c.(checker)
	if !ok {
		panic("BUG: the command cannot be checked")
	}
	return checked.check(&State{tables: t.tables})
}

func (c *SetQueue) check(s *State) *api.Error {
	_, _, err := c.prepare(s)
	return err
}

func (c *SetTopic) check(s *State) *api.Error {
	_, _, err := c.prepare(s)
	return err
}

func (c *SetSubscription) check(s *State) *api.Error {
	_, _, _, err := c.prepare(s)
	return err
}
