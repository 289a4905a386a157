//go:build mutants

package mutants

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/mutant"
	"github.com/opencmq/cmq/test/tier"
)

// TestCaught enables each bug that has a named test, and checks that the test fails. The test must pass without the bug.
func TestCaught(t *testing.T) {
	dir := t.TempDir()
	for _, name := range mutant.Names() {
		pkg, test := mutant.Parse(name).Test()
		if test == "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			binary := filepath.Join(dir, pkg, "tests")
			if _, err := os.Stat(binary); err != nil { // the mutants of one package share its binary
				out, err := exec.Command("go", "test", "-tags", "mutants,integration", "-vet=off", "-c", "-o", binary, "../../"+pkg).CombinedOutput()
				require.NoError(t, err, string(out))
			}
			run := func(bug string) ([]byte, error) {
				cmd := exec.Command(binary, "-test.run", "^"+test+"$")
				cmd.Dir = "../../" + pkg
				cmd.Env = append(os.Environ(), mutant.Variable+"="+bug, tier.Variable+"=large")
				return cmd.CombinedOutput()
			}
			out, err := run("")
			require.NoError(t, err, string(out))
			out, err = run(name)
			require.Error(t, err)
			require.Contains(t, string(out), "--- FAIL: "+test)
		})
	}
}
