package clockcheck

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// machine describes a node. The zero value is healthy.
type machine struct {
	off                     time.Duration // the error of its clock
	there, back             time.Duration // the delays of requests to it, and of its responses
	accepted, refused       int           // timestamps of its clients
	down, unready, released bool

	checker *Checker
}

// cluster is a Network with the nodes 1 to len.
type cluster []machine

func (c cluster) IsResponsive(id api.NodeID) bool { return !c[id-1].down }

func (c cluster) StartControl(
	id api.NodeID, _ []byte, _ time.Time, done func([]byte, error), _ func([]byte),
) api.Pending {
	m := &c[id-1]
	if m.released {
		done(nil, errors.New("unknown version"))
		return api.Answered{}
	}
	time.AfterFunc(m.there, func() {
		m.checker.Serve(func(response []byte, err error) bool {
			time.AfterFunc(m.back, func() { done(response, err) })
			return true
		})
	})
	return api.Answered{}
}

func (c cluster) nodes() (nodes []*api.Node) {
	for i := range c {
		nodes = append(nodes, &api.Node{ID: api.NodeID(i + 1)})
	}
	return nodes
}

func (c cluster) run(t *testing.T, skew time.Duration) {
	for i, m := range c {
		c[i].checker = New(Config{
			Self: api.NodeID(i + 1), Network: c, Nodes: c.nodes, Ready: func() bool { return !m.unready },
			AllowedSkew: skew, Now: func() time.Time { return time.Now().Add(m.off) }, Logger: slog.New(slog.DiscardHandler),
		})
		for n := range m.accepted + m.refused {
			c[i].checker.ObserveTimestamp(n < m.accepted)
		}
	}
	for _, m := range c {
		go m.checker.Run(t.Context())
	}
}

func TestWhichNodesGiveWay(t *testing.T) {
	const h, s = time.Hour, time.Second
	wrong, refusing, serving := machine{off: 5 * h}, machine{off: 5 * h, accepted: 100, refused: 12}, machine{accepted: 4}
	for name, row := range map[string]struct {
		skew  time.Duration
		nodes cluster
		want  []int
	}{
		"ahead":                      {2 * h, cluster{wrong, {}, {}}, []int{1}},
		"decades behind":             {2 * h, cluster{{}, {off: -500_000 * h}, {}}, []int{2}},
		"off by exactly the limit":   {2 * h, cluster{{off: 2 * h}, {}, {}}, []int{1}},
		"within the limit":           {2 * h, cluster{{off: h}, {}, {}}, nil},
		"timestamps are not checked": {0, cluster{wrong, {}, {}}, nil},
		"two of five":                {2 * h, cluster{wrong, wrong, {}, {}, {}}, []int{1, 2}},
		"one node":                   {2 * h, cluster{refusing}, nil},
		"two idle nodes":             {2 * h, cluster{wrong, {}}, nil},
		"two nodes with clients":     {2 * h, cluster{refusing, serving}, []int{1}},
		"the third node is down":     {2 * h, cluster{refusing, serving, {down: true}}, []int{1}},
		"all equally wrong":          {2 * h, cluster{refusing, refusing, refusing}, nil},
		"all different":              {2 * h, cluster{wrong, {off: -5 * h}, {}}, nil},
		"a wrong majority":           {2 * h, cluster{refusing, refusing, serving}, []int{1, 2}},
		"a wrong, idle majority":     {2 * h, cluster{wrong, wrong, serving}, nil},
		"the right node is idle":     {2 * h, cluster{refusing, refusing, {}}, nil},
		"a client's clock is wrong":  {2 * h, cluster{{refused: 100}, serving, serving}, nil},
		"no other node is ready":     {2 * h, cluster{refusing, {unready: true}, {unready: true}}, nil},
		"released peers":             {2 * h, cluster{{}, {released: true}, {released: true}}, nil},
		"slow requests":              {s, cluster{{}, {there: 9 * s}, {there: 9 * s}}, nil},
		"slow responses":             {s, cluster{{}, {back: 9 * s}, {back: 9 * s}}, nil},
		"wrong behind slow links":    {2 * h, cluster{wrong, {back: 9 * s}, {there: 9 * s}}, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				row.nodes.run(t, row.skew)
				<-time.After(30 * s)
				for range 20 { // the result is stable
					<-time.After(interval / 2)
					var got []int
					for i, m := range row.nodes {
						if m.checker.Wrong() {
							got = append(got, i+1)
						}
					}
					require.Equal(t, row.want, got)
				}
			})
		})
	}
}
