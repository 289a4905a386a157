package converge

import (
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

var maxChanges = flag.Int("changes", 2, "how many changes the clients of the model make")

// search visits every state of the model, breadth first. Its error has the shortest history that breaks a rule.
func (r rules) search() (states int, _ error) {
	type visit struct {
		world
		parent, event int32
	}
	events, visits := r.events(), []visit{{world: firstWorld()}}
	seen, w := map[world]bool{firstWorld(): true}, new(world)
	for i := 0; i < len(visits); i++ {
		for k, e := range events {
			*w = visits[i].world
			err := e.do(w)
			if err == nil && int(w.changes) <= *maxChanges && *w != visits[i].world && !seen[*w] {
				seen[*w], visits = true, append(visits, visit{*w, int32(i), int32(k)})
				err = r.converges(*w)
			}
			if err != nil {
				history := e.name
				for ; i > 0; i = int(visits[i].parent) {
					history = events[visits[i].event].name + "\n" + history
				}
				return len(visits), fmt.Errorf("%w, in or after:\n%s", err, history)
			}
		}
	}
	return len(visits), nil
}

func TestModelConvergesWithoutLossOrRepeatedNumbers(t *testing.T) {
	states, err := rules{Next, true}.search()
	require.NoError(t, err)
	t.Logf("%d states", states)
}

func TestModelFindsDeliberateBugs(t *testing.T) {
	believing := func(mistake func(*Record)) rules {
		return rules{func(r Record, a Actual) Step {
			mistake(&r)
			return Next(r, a)
		}, true}
	}
	for name, bug := range map[string]struct {
		rules
		want error
	}{
		"absence always means deletion":  {believing(func(r *Record) { r.Complete = true }), errLoss},
		"a deletion is never undone":     {believing(func(r *Record) { r.MayBeUndone = false }), errLoss},
		"absence never means deletion":   {believing(func(r *Record) { r.Complete = false }), errDiverged},
		"a tombstone is final":           {believing(func(r *Record) { r.MayReopen = false }), errDiverged},
		"a newer shard is right":         {believing(func(r *Record) { r.MayAdvance = false }), errDiverged},
		"a reopened shard counts from 0": {rules{Next, false}, errRepeat},
	} {
		t.Run(name, func(t *testing.T) {
			states, err := bug.search()
			require.ErrorIs(t, err, bug.want)
			t.Logf("after %d states: %v", states, err)
		})
	}
}
