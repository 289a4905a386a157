package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLongNamesCanBeRefused(t *testing.T) {
	for name, long := range map[string]bool{"orders": false, "*": false, "*-1": false, "2024-*": true, "_jobs": true} {
		text := `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"qcs::tdmq:::queue/` + name + `"}]}`
		_, err := Parse(text, Options{Account: "1"})
		require.NoError(t, err)
		_, err = Parse(text, Options{Account: "1", ShortNames: true})
		require.Equal(t, long, err != nil, "%s: %v", name, err)
	}
}

func TestPatternsMatchTheSuffixOfFIFOQueues(t *testing.T) {
	for pattern, valid := range map[string]bool{"orders.fifo": true, "*.fifo": true, "orders.*": true, ".fifo": false, "a.b": false, "a.fifo.*": false} {
		require.Equal(t, valid, isName(pattern), pattern)
		require.Equal(t, valid, valid && glob(pattern, "Orders.fifo") && NeedsLongNames(pattern), pattern)
	}
}
