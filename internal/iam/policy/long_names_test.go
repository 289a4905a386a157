package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResourcesMayHaveTheNamesOfSQS(t *testing.T) {
	for _, name := range []string{"orders", "*", "*-1", "2024-*", "_jobs"} {
		text := `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"qcs::tdmq:::queue/` + name + `"}]}`
		_, err := Parse(text, Options{Account: "1"})
		require.NoError(t, err, name)
	}
}

func TestPatternsMatchTheSuffixOfFIFOQueues(t *testing.T) {
	for pattern, valid := range map[string]bool{"orders.fifo": true, "*.fifo": true, "orders.*": true, ".fifo": false, "a.b": false, "a.fifo.*": false} {
		require.Equal(t, valid, isName(pattern), pattern)
		require.Equal(t, valid, valid && glob(pattern, "Orders.fifo"), pattern)
	}
}
