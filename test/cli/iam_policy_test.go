//go:build integration

package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestIAMPolicyIsImportedAndApplyNamesTheImport(t *testing.T) {
	t.Parallel()
	s := inProcess(t, cmqtest.Start(t))
	file := filepath.Join(t.TempDir(), "policy.json")
	const text = `{"PolicyDocument": {"Statement": {"Effect": "Allow", "Action": ["sns:Publish", "s3:*"], "Resource": "*"}}}`
	require.NoError(t, os.WriteFile(file, []byte("\ufeff"+text), 0o600))
	require.Contains(t, s.cmq("policy import publishers %s -o json", file), "other services: s3:*")
	require.Contains(t, s.cmq("policy show publishers"), "cmqtopic:PublishMessage")
	var out strings.Builder
	require.Equal(t, exit.Usage, s.execute([]string{"apply", "-f", file}, &out, &out))
	require.Contains(t, out.String(), "cmq policy import")
}
