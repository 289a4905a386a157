package client_test

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

func TestProducerHasFewerRequestsInFlightAfterItsConnectionsWereRefused(t *testing.T) {
	const reasonField, reason = 10009<<3 | 2, "connection_quota"
	refusal := &tcptest.Answer{Result: 10250, Error: "the account's quota is 5 connections"}
	refusal.Raw = append(append(binary.AppendUvarint(nil, reasonField), byte(len(reason))), reason...)
	server := &sends{}
	server.answer = func([]string) *tcptest.Answer {
		if len(server.batches) <= 3 {
			return refusal
		}
		return nil
	}
	producing(t, client.ProducerOptions{Batch: 1}, server, func(t *testing.T, p *client.Producer) {
		inFlight := func() int {
			before := len(server.sizes())
			server.mu.Lock()
			server.gate = make(chan struct{})
			server.mu.Unlock()
			futures := accept(t, p, numbered(20)...)
			synctest.Wait()
			n := len(server.sizes()) - before
			server.release()
			requireStored(t, p, futures)
			synctest.Wait()
			return n
		}
		requireStored(t, p, accept(t, p, "refused three times"))
		synctest.Wait()
		require.Equal(t, 5, inFlight())
		<-time.After(time.Minute)
		require.Equal(t, 8, inFlight())
	})
}
