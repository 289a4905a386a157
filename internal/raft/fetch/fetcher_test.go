package fetch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/store"
)

// peers simulates the peers of a Fetcher. A peer without a response function is silent.
type peers struct {
	f       *Fetcher
	now     clock.Reading
	answers map[api.NodeID]func(Request) *Response
	chatty  map[api.NodeID]bool // peers that do not respond but send other messages
	asked   []string
}

func newPeers(answers map[api.NodeID]func(Request) *Response) *peers {
	return &peers{f: New(1<<30, 1, nil), answers: answers, chatty: map[api.NodeID]bool{}}
}

// run advances time until no task is open, for at most 30 s.
func (p *peers) run() {
	for end := p.now.Mono + 30*time.Second; len(p.f.tasks) > 0 && p.now.Mono < end; p.now.Mono += 50 * time.Millisecond {
		type sent struct {
			to api.NodeID
			Request
		}
		var out []sent
		p.f.Run(p.now, func() []api.NodeID { return []api.NodeID{1, 2, 3} }, func(to api.NodeID, r Request) { out = append(out, sent{to, r}) })
		for _, s := range out {
			p.asked = append(p.asked, fmt.Sprint(s.to))
			if answer := p.answers[s.to]; answer != nil {
				a := answer(s.Request)
				a.ID, a.Kind = s.ID, s.Kind
				p.f.MarkAlive(s.to)
				p.f.HandleResponse(p.now, s.to, a)
			}
		}
		for id := range p.chatty {
			p.f.MarkAlive(id)
		}
	}
}

func respondWith(v Verdict) func(Request) *Response {
	return func(Request) *Response { return &Response{Verdict: v, Intact: v == Absent} }
}

func TestPeerSelection(t *testing.T) {
	for _, row := range []struct {
		name    string
		answers map[api.NodeID]func(Request) *Response
		chatty  []api.NodeID
		from    []api.NodeID
		rounds  int
		asked   string
		end     string
		within  time.Duration
	}{
		{"the first one has it", map[api.NodeID]func(Request) *Response{2: respondWith(Found)}, nil, nil, 3, "2", "found", 0},
		{"the first one is silent", map[api.NodeID]func(Request) *Response{1: respondWith(Found), 3: respondWith(Found)}, nil, nil, 3, "2 .", "found", ResponseTimeout},
		{"nobody has it", map[api.NodeID]func(Request) *Response{1: respondWith(Absent), 2: respondWith(Absent), 3: respondWith(Absent)}, nil, nil, 3, "2 . .", "missed, surely", 0},
		{"nobody can tell", map[api.NodeID]func(Request) *Response{1: respondWith(Retry), 2: respondWith(Retry), 3: respondWith(Retry)}, nil, nil, 2, "2 . . . . .", "missed", 2 * RetryDelay},
		{"who does not have it is not asked again", map[api.NodeID]func(Request) *Response{1: respondWith(Absent), 2: respondWith(Retry), 3: respondWith(Absent)}, nil, nil, 3, "2 . . 2 2", "missed", 3 * RetryDelay},
		{"only one can have it, and nothing is heard of it", nil, nil, []api.NodeID{2}, 10, "2 2", "missed", 2*ResponseTimeout + 2*RetryDelay},
		{"only one can have it, and it is busy", nil, []api.NodeID{2}, []api.NodeID{2}, 4, "2 2 2 2", "missed", 4*ResponseTimeout + 4*RetryDelay},
	} {
		t.Run(row.name, func(t *testing.T) {
			p, end := newPeers(row.answers), ""
			for _, id := range row.chatty {
				p.chatty[id] = true
			}
			p.f.Add(&Task{
				Kind: Entries, Preferred: 2, Candidates: row.from, MaxRounds: row.rounds,
				OnData: func(clock.Reading, api.NodeID, *Response) Outcome { end = "found"; return Complete },
				OnGiveUp: func(_ clock.Reading, definitive bool) {
					end = "missed"
					if definitive {
						end += ", surely"
					}
				},
			})
			p.run()
			require.Equal(t, row.end, end)
			want := strings.Fields(row.asked)
			require.Len(t, p.asked, len(want), "%v", p.asked)
			for i, id := range want {
				if id != "." {
					require.Equal(t, id, p.asked[i])
				}
			}
			require.InDelta(t, row.within, p.now.Mono, float64(400*time.Millisecond))
		})
	}
}

// A silent peer is asked last until a message arrives from it.
func TestSilentPeerComesLast(t *testing.T) {
	p := newPeers(map[api.NodeID]func(Request) *Response{1: respondWith(Found), 3: respondWith(Found)})
	want := func() {
		p.f.Add(&Task{Kind: Entries, Preferred: 2, MaxRounds: 1, OnData: func(clock.Reading, api.NodeID, *Response) Outcome { return Complete }})
		p.run()
	}
	want()
	require.Equal(t, "2", p.asked[0])
	p.asked = nil
	want()
	require.NotEqual(t, "2", p.asked[0])
	p.f.MarkAlive(2)
	p.asked = nil
	want()
	require.Equal(t, "2", p.asked[0])
}

// Each peer supplies the messages that it has, in several responses. The remaining messages are known to be lost only if all peers
// are intact.
func TestMessagesAreCollectedFromAllPeers(t *testing.T) {
	has := func(whole bool, atOnce int, indexes ...uint64) func(Request) *Response {
		return func(r Request) *Response {
			a := &Response{Verdict: Absent, Intact: whole}
			for _, ref := range r.Refs[:min(atOnce, len(r.Refs))] {
				a.Checked++
				for _, i := range indexes {
					if i == ref.Index {
						a.Verdict, a.Messages = Found, append(a.Messages, store.Message{Ref: ref})
					}
				}
			}
			if a.Verdict == Absent && int(a.Checked) < len(r.Refs) {
				a.Verdict = Found
			}
			if a.Verdict == Absent && !whole {
				a.Verdict = Retry
			}
			return a
		}
	}
	for _, row := range []struct {
		name           string
		answers        map[api.NodeID]func(Request) *Response
		found, missing int
		definitive     bool
	}{
		{"all at one", map[api.NodeID]func(Request) *Response{2: has(true, 2, 1, 2, 3, 4, 5)}, 5, 0, true},
		{"each has some", map[api.NodeID]func(Request) *Response{1: has(true, 9, 1, 5), 2: has(false, 1, 2, 3), 3: has(true, 2, 4)}, 5, 0, true},
		{"one is nowhere", map[api.NodeID]func(Request) *Response{1: has(true, 9, 1), 2: has(true, 2, 2, 3), 3: has(true, 1, 4)}, 4, 1, true},
		{"one may be at a replica that is not whole", map[api.NodeID]func(Request) *Response{1: has(true, 9, 1), 2: has(false, 2, 2, 3), 3: has(true, 1, 4)}, 4, 1, false},
		{"one may be at a replica that is silent", map[api.NodeID]func(Request) *Response{1: has(true, 9, 1, 4), 2: has(true, 2, 2, 3)}, 4, 1, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			p, called := newPeers(row.answers), 0
			var refs []store.Ref
			for i := uint64(1); i <= 5; i++ {
				refs = append(refs, store.Ref{Index: i})
			}
			w := NewMessagesTask(refs, func(_ clock.Reading, found []store.Message, missing []store.Ref, definitive bool) {
				called++
				require.Len(t, found, row.found)
				require.Len(t, missing, row.missing)
				require.Equal(t, row.definitive, definitive)
			})
			w.Preferred = 2
			p.f.Add(w)
			p.run()
			require.Equal(t, 1, called)
		})
	}
}
