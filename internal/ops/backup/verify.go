package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/raft/fetch"
)

// Verified is the result of Verify.
type Verified struct {
	*Manifest
	Messages int      `json:"messages"` // number of messages in the backup, whether or not a queue still needs them
	Damage   []string `json:"damage"`   // the damaged objects, each with the reason

	Rehearsal *Rehearsed `json:"rehearsal,omitempty"` // set by a caller that has also called Rehearse
}

// Verify reads and checks every byte of a generation. The number may be Newest.
func Verify(ctx context.Context, from Destination, generation int) (*Verified, error) {
	c, err := readCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	m, err := c.find(ctx, generation)
	if err != nil {
		return nil, err
	}
	v := &Verified{Manifest: m, Damage: []string{}}
	if damage := c.damaged[m.Generation]; damage != nil {
		v.Damage = append(v.Damage, damage.Error())
	}
	if c.damagedHead != nil && m.Generation == c.newest {
		v.Damage = append(v.Damage, c.damagedHead.Error())
	}
	count := func(a *fetch.Response) error {
		v.Messages += len(a.Messages)
		return nil
	}
	for _, o := range m.objects() {
		var err error
		if strings.Contains(o.Name, "/log-") || strings.Contains(o.Name, "/messages-") {
			err = eachResponse(ctx, from, Blob{o}, count)
		} else {
			_, err = get(ctx, from, o)
		}
		if damage, ok := errors.AsType[*DamageError](err); ok {
			v.Damage = append(v.Damage, damage.Error())
		} else if err != nil {
			return v, err
		}
	}
	if len(v.Damage) > 0 {
		err = deletedMeanwhile(ctx, from, m)
	}
	return v, err
}

// Err returns an error if the generation is damaged or incomplete, or this program cannot restore it.
func (v *Verified) Err() error {
	if len(v.Damage) == 0 {
		return errors.Join(v.restorable(), v.Incomplete())
	}
	return fmt.Errorf("%d objects are damaged in generation %d. If the cluster still runs, cmq backup create adds an intact generation; "+
		"otherwise verify an older one (cmq backup list, --generation):\n%s", len(v.Damage), v.Generation, strings.Join(v.Damage, "\n"))
}
