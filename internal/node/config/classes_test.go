package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Keys panics for a setting without a class. This test checks the rest of the table.
func TestEverySettingHasOneCompleteClass(t *testing.T) {
	require.Len(t, classes, len(Keys()), "a row names no setting")
	for name, c := range classes {
		compared := c.scope != Local && c.partOf == ""
		require.Equal(t, compared, c.impact != "", "%s: exactly the compared settings have an impact", name)
		if c.partOf != "" {
			require.Equal(t, classes[c.partOf].scope, c.scope, name)
		}
		if compared && strings.HasSuffix(name, fileSuffix) {
			require.NotEmpty(t, c.file, "%s: cmq node add must name the file", name)
			require.NotNil(t, c.inCluster, "%s: paths may differ", name)
		}
	}
}
