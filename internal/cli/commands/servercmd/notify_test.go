package servercmd

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestServiceManagerThatReadsNothingDoesNotStopTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		began := time.Now()
		(&systemdNotifier{near}).ready()
		require.Equal(t, notifyTimeout, time.Since(began))
	})
}
