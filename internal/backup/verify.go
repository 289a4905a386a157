package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/set/fetch"
)

// Verified is what Verify found.
type Verified struct {
	*Manifest
	Messages int      `json:"messages"` // copied, whether a queue needs them or not
	Damage   []string `json:"damage"`   // objects, and why they cannot be used
}

// Verify reads every byte of a backup.
func Verify(ctx context.Context, from Place) (*Verified, error) {
	m, err := Read(ctx, from)
	if err != nil {
		return nil, err
	}
	v := &Verified{Manifest: m, Damage: []string{}}
	m.objects(func(o Object) {
		if err != nil {
			return
		}
		var data []byte
		data, err = get(ctx, from, o)
		if err == nil && (strings.Contains(o.Name, "/log-") || strings.Contains(o.Name, "/messages-")) {
			if bad := answers(data, func(a *fetch.Response) error { v.Messages += len(a.Messages); return nil }); bad != nil {
				err = &DamageError{o.Name, bad.Error()}
			}
		}
		if damage := (*DamageError)(nil); errors.As(err, &damage) {
			v.Damage, err = append(v.Damage, damage.Error()), nil
		}
	})
	return v, err
}

// Err is what is wrong with the backup; nil: nothing.
func (v *Verified) Err() error {
	if len(v.Damage) == 0 {
		return nil
	}
	return fmt.Errorf("%d objects are damaged, and a restore would refuse them. While the cluster runs, remove them, and cmq backup create copies them again:\n%s", len(v.Damage), strings.Join(v.Damage, "\n"))
}
