package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/store/archive"
)

func TestSmallFilesAreMergedOnlyIfTheirMessagesFitIntoFewerFiles(t *testing.T) {
	groupsOf := func(messages uint64) [][]*archivedFile {
		s := new(Store)
		for i := range uint64(minSmallFiles) {
			info := archive.Info{Number: i, Lo: i, Hi: i + 1, Messages: messages, Bytes: 2 << 20, Size: 5 << 20}
			p := newArchivedFile(archive.Open(nil, "/", archive.ID{}, info))
			p.liveCount = &liveCount{live: info.Bytes}
			s.archiveFiles.add(p)
		}
		return s.sparseGroups(&liveEstimate{upto: minSmallFiles})
	}
	require.Len(t, groupsOf(1000), 1)
	require.Empty(t, groupsOf(archive.MaxMessages))
}
