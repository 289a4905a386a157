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

func TestClientCAWithoutRequiredTLSIsWarnedOf(t *testing.T) {
	for required, want := range map[string]int{"false": 1, "true": 0} {
		var warnings []string
		_, err := Load(Sources{Warn: func(text string) { warnings = append(warnings, text) }, Environ: []string{
			"CMQ_SECRET_ID=a", "CMQ_SECRET_KEY=b", "CMQ_TLS_CERT_FILE=c", "CMQ_TLS_KEY_FILE=k", "CMQ_TLS_CLIENT_CA_FILE=ca", "CMQ_TLS_REQUIRED=" + required,
		}})
		require.NoError(t, err)
		require.Len(t, warnings, want)
	}
}
