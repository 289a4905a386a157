package serve

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// backlog is a store.Live that counts its walks. Each entry has one message.
type backlog struct {
	store.Live
	entries uint64
	walks   int
}

type backlogMachine struct{ live *backlog }

func (m backlogMachine) Live([]byte, []msgindex.File) (store.Live, error) { return m.live, nil }

func (b *backlog) Each(lo, hi uint64, f func(store.Run) error) (err error) {
	b.walks++
	for index := lo; index < min(hi, b.entries) && err == nil; index++ {
		err = f(store.Run{Index: index, N: 1, Bytes: 1 << 20})
	}
	return err
}

func TestListsOfABackupTakeOneWalk(t *testing.T) {
	for _, entries := range []uint64{320, 3200} {
		live := &backlog{entries: entries}
		pin := new(Pin)
		remote := copylist.Remote(func(name string) ([]byte, error) {
			var a fetch.Response
			err := pin.ReadList(backlogMachine{live}, &fetch.Request{Kind: fetch.File, Name: name}, &a)
			return a.Data, err
		})
		listed := uint64(0)
		for lo := uint64(0); lo < entries; lo += 32 {
			require.NoError(t, remote.Each(lo, lo+32, func(run store.Run) error {
				require.Equal(t, store.Run{Index: listed, N: 1, Bytes: 1 << 20}, run)
				listed++
				return nil
			}))
		}
		require.Equal(t, entries, listed)
		require.Equal(t, 1, live.walks)
	}
}
