package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReceiveActivityOfSeveralShards(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	idle := ReceiveActivity{Known: true}
	for name, c := range map[string]struct{ a, b, want ReceiveActivity }{
		"no consumer": {idle, idle, idle},
		"no report":   {ReceiveActivity{Known: true, Waiting: 1, Last: late}, ReceiveActivity{}, ReceiveActivity{}},
		"polls wait at both shards": {
			ReceiveActivity{Known: true, Waiting: 2, Last: early}, ReceiveActivity{Known: true, Waiting: 1, Last: late},
			ReceiveActivity{Known: true, Waiting: 2, AtLeast: true, Last: late},
		},
	} {
		for _, pair := range [][2]ReceiveActivity{{c.a, c.b}, {c.b, c.a}} {
			pair[0].Add(pair[1])
			require.Equal(t, c.want, pair[0], name)
		}
	}
}
