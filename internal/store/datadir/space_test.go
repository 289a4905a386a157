package datadir

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDefaultThresholds(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		given Thresholds
		total uint64
		want  Thresholds
	}{
		"a tiny disk":            {total: 200 * mib, want: Thresholds{Soft: 10 * mib, Hard: 5 * mib}},
		"a small disk":           {total: 2000 * mib, want: Thresholds{Soft: 100 * mib, Hard: 32 * mib}},
		"a large disk":           {total: 1 << 40, want: Thresholds{Soft: 2048 * mib, Hard: 128 * mib}},
		"a given soft threshold": {Thresholds{Soft: 8 * mib}, 1 << 40, Thresholds{Soft: 8 * mib, Hard: 4 * mib}},
		"a given hard threshold": {Thresholds{Hard: mib}, 1 << 40, Thresholds{Soft: 2048 * mib, Hard: mib}},
	} {
		assert.Equal(t, c.want, c.given.For(c.total), name)
	}
}
