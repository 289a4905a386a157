package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestSequenceNumbersStayLongOnlyAfterLevel4(t *testing.T) {
	link := func(owner api.SiteID, level api.ClusterLevel, long bool) Command {
		other := api.Site{Number: 2}
		return &PutSites{Sites: api.Sites{Other: other, MetadataOwner: owner, PeerLevel: level, LongNumbers: long}}
	}
	peer := func(level api.ClusterLevel) Command { return link(1, level, false) }
	own := func(level api.ClusterLevel) Command { return &RaiseLevel{level} }
	for name, row := range map[string]struct {
		steps []Command
		long  bool
	}{
		"from 0.3.0":                      {[]Command{own(3), own(5)}, false},
		"from 0.4.0":                      {[]Command{own(4), own(5)}, true},
		"not finalized":                   {[]Command{own(4)}, true},
		"the other site held level 4 off": {[]Command{own(3), peer(3), own(4), own(5), peer(5)}, false},
		"the other site had level 4":      {[]Command{own(3), peer(3), own(5), peer(4), peer(5)}, true},
		"unlinked":                        {[]Command{own(4), peer(4), own(5), new(PutSites)}, true},
		"joins a site with short numbers": {[]Command{own(4), own(5), link(2, 5, false)}, false},
		"joins a site with long numbers":  {[]Command{own(5), link(2, 5, true)}, true},
		"joins a site of 0.4.0":           {[]Command{own(5), link(2, 4, false), link(2, 5, false)}, true},
	} {
		s := cluster(t)
		for _, step := range row.steps {
			if put, ok := step.(*PutSites); ok {
				put.Sites.Revision = s.sites.Revision
			}
			require.Nil(t, s.Apply(step, start).Err, name)
			require.False(t, s.level < featureShortNumbersInMetadata && s.sites.LongNumbers, "0.4.0 would drop the field")
			var err error
			s, err = DecodeState(s.Encode())
			require.NoError(t, err, name)
		}
		require.Equal(t, row.long, s.LongSequenceNumbers(), name)
	}
}

func TestQueueCreatedAfterLevel4HasShortNumbers(t *testing.T) {
	s := cluster(t)
	fifo := api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}
	for _, c := range []Command{
		&RaiseLevel{api.Level4}, &CreateQueue{owner, "old", fifo, 1},
		&RaiseLevel{api.Level5}, &CreateQueue{owner, "new", fifo, 1},
		&SetQueue{owner, "old", fifo}, &SetQueue{owner, "new", fifo},
	} {
		require.Nil(t, s.Apply(c, start).Err)
	}
	s, err := DecodeState(s.Encode())
	require.NoError(t, err)
	require.False(t, s.Table().Queue(owner, "old").Attributes.ShortNumbers)
	records, err := DecodeGlobalRecords(EncodeGlobalRecords([]GlobalRecord{{Value: s.Table().Queue(owner, "new")}}))
	require.NoError(t, err)
	require.True(t, records[0].Value.(*api.Queue).Attributes.ShortNumbers)
}
