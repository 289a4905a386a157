package cmqtcp

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
)

func TestOversizedRequestFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		huge := strings.Repeat("x", r.server.maxFrame)
		bodyFirst := appendVarint(appendVarint(appendText(nil, fieldSend, huge), fieldCmd, cmdSend), fieldSeqno, 7)
		for name, row := range map[string]struct {
			frame []byte
			first int // bytes of the first write
			want  *api.Error
		}{
			"send":                 {frameOf(t, sendTo(7, "jq", huge)), 1000, api.ErrMsgSize},
			"batch":                {frameOf(t, batchSendTo(7, "jq", 0, "small", huge)), chunkSize, api.ErrBatchSize},
			"publish":              {frameOf(t, publishTo(7, "jt", huge)), headerSize, api.ErrMsgSize},
			"seqno after the body": {rawFrame(bodyFirst), 3, api.ErrMsgSize},
		} {
			c.send(receiveFrom(1, "jq", 30))
			c.write(row.frame[:row.first])
			c.write(slices.Concat(row.frame[row.first:], frameOf(t, sendTo(2, "jq", name))))
			answers := c.answers(3)
			require.Equal(t, name, string(answers[1].GetPullRsp().GetMsgBody()), "the request before it")
			require.Len(t, answers[2].GetMsgids(), 1, "the request after it")
			require.EqualValues(t, row.want.Module, answers[7].GetResult(), name)
			require.Contains(t, text(answers[7]), fmt.Sprintf(
				"the request has %d bytes; a TCP request may have 16842752, and its messages 1048576", len(row.frame)))
		}
		oneWay := sendTo(8, "jq", huge)
		oneWay.IsOneway = proto.Int32(1)
		c.send(oneWay)
		c.roundTrip("after a one-way request, which gets no response")
		require.Zero(t, r.server.Stats().BadFrames)
		c.conn.Close()
	})
}

func TestDamagedLengthDoesNotSwallowLaterRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRig(t, nil).login()
		damaged := frameOf(t, sendTo(1, "jq", "first"))
		binary.LittleEndian.PutUint32(damaged[2:], 1<<31)
		began := time.Now()
		c.write(append(damaged, frameOf(t, sendTo(2, "jq", "second"))...))
		c.closed()
		require.Zero(t, time.Since(began))
	})
}

func TestUnfinishedOversizedFrameEndsAtTheIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		began := time.Now()
		c.write(frameOf(t, sendTo(1, "jq", strings.Repeat("x", r.server.maxFrame)))[:1000])
		c.closed()
		require.Equal(t, r.server.config.IdleTimeout, time.Since(began))
	})
}
