package recoverycmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/ops/backup"
)

func TestBucketGetsCredentialsAsAWSToolsDo(t *testing.T) {
	config := filepath.Join(t.TempDir(), "config")
	profile := "[default]\nregion = eu-west-1\naws_access_key_id = profile\naws_secret_access_key = s\n"
	require.NoError(t, os.WriteFile(config, []byte(profile), 0o600))
	find := func(variables ...string) []string {
		variables = append(variables, "HOME="+t.TempDir(), "AWS_CONFIG_FILE="+config, "AWS_EC2_METADATA_DISABLED=true")
		s := &backup.S3{Endpoint: "http://127.0.0.1:1"}
		require.NoError(t, findCredentials(t.Context(), &app.App{Environ: variables}, s))
		key, err := s.Credentials(t.Context())
		require.NoError(t, err)
		return []string{key.KeyID, s.Region}
	}
	require.Equal(t, []string{"profile", "eu-west-1"}, find())
	require.Equal(t, []string{"variable", ""}, find("AWS_ACCESS_KEY_ID=variable", "AWS_SECRET_ACCESS_KEY=s"))
}

func TestRolesAreAssumedAtTheProviderOfTheBucket(t *testing.T) {
	for s3, sts := range map[string]string{
		"":                                "https://sts.r.amazonaws.com",
		"https://s3.r.amazonaws.com.cn":   "https://sts.r.amazonaws.com.cn",
		"https://{bucket}.s3.example.com": "https://s3.example.com",
	} {
		require.Equal(t, sts, stsEndpoint(s3, "r"))
	}
}
