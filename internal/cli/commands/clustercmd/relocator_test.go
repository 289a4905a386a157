package clustercmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
)

func TestFallbackNeverGivesUpTLS(t *testing.T) {
	for _, scheme := range []string{"http://", "https://"} {
		r := &relocator{Operator: &app.Operator{Admin: scheme + "127.0.0.1:1"}, fallbackAdmins: []string{"127.0.0.1:2"}}
		require.True(t, r.tryFallbacks(func(o *app.Operator) error {
			require.Equal(t, scheme+"127.0.0.1:2", o.Admin)
			return nil
		}))
	}
}
