package link

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledSiteEndsAJoin(t *testing.T) {
	stall.Each(t, dialTimeout+joinTimeout, func(t *testing.T, s *stall.Server) {
		v := &Invitation{Site: api.Site{Cluster: 7, Addrs: []string{s.Addr}}, Secret: NewSecret()}
		s.TLS = Keys(v.Secret, 7, 0)
		l := New(Config{Dial: s.Dial, Logger: slog.New(slog.DiscardHandler)})
		defer l.Close()
		_, err := l.Join(t.Context(), v, nil)
		if s.Phase == stall.Connect || s.Phase == stall.Handshake {
			require.ErrorIs(t, err, ErrNotReached)
		} else {
			require.ErrorIs(t, err, api.ErrUnknownOutcome)
		}
	})
}
