package awscredentials

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCredentialsAreRenewedBeforeTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		fetches := 0
		c := &cache{fetch: func(context.Context) (Credentials, error) {
			fetches++
			return Credentials{KeyID: fmt.Sprint(fetches), Secret: "s", Expiration: time.Now().Add(time.Hour)}, failure
		}}
		after := func(d time.Duration) string {
			<-time.After(d)
			got, err := c.get(t.Context())
			if err != nil {
				return err.Error()
			}
			return got.KeyID
		}
		require.Equal(t, []string{"1", "1", "2"}, []string{after(0), after(54 * time.Minute), after(2 * time.Minute)})
		failure = errors.New("STS is down")
		require.Equal(t, []string{"2", "2", "STS is down"}, []string{after(56 * time.Minute), after(time.Second), after(4 * time.Minute)})
		failure = nil
		require.Equal(t, "5", after(0))
	})
}
