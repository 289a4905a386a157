//go:build integration

package packaging

import (
	"bufio"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/test/support/subprocess"
)

// This test runs the service's command line with the variables of the image and of the service, but without a container.
func TestComposeServiceDeliversAMessage(t *testing.T) {
	t.Parallel()
	var file struct {
		Services map[string]struct {
			Command     []string
			Environment map[string]string
			Ports       []string
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "../compose.yaml")), &file))
	service := file.Services["cmq"]
	for _, port := range service.Ports {
		require.Regexp(t, `^127\.0\.0\.1:`, port, "clients need no access key")
		require.Contains(t, service.Command, port[strings.LastIndex(port, ":"):], "cmq must listen at the published port")
	}

	s := newServer(t, words(t, "Containerfile", "ENV "))
	freePorts := strings.NewReplacer("localhost:7670", s.http, ":7670", s.http, ":7671", "127.0.0.1:0")
	for name, value := range service.Environment {
		s.env = append(s.env, name+"="+freePorts.Replace(value))
	}
	args := strings.Fields(freePorts.Replace(strings.Join(service.Command, " ")))
	s.Cmd = exec.CommandContext(t.Context(), s.binary, append(args, "--admin-addr", s.admin, "--peer-addr", "127.0.0.1:0")...)
	s.Env, s.Dir = s.env, s.dir
	output, err := s.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, subprocess.Start(s.Cmd))
	for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "AWS_ACCESS_KEY_ID='"+service.Environment["CMQ_SECRET_ID"]); {
		require.True(t, lines.Scan(), "cmq dev has ended without printing the key of compose.yaml")
	}
	go io.Copy(io.Discard, output)

	s.requireDelivery(t)
	require.FileExists(t, filepath.Join(s.dir, "var/lib/cmq/dev.json"), "the data must be in the volume")
	s.stop(t)
}

func TestImageCopiesAllSourcesOfTheProgram(t *testing.T) {
	t.Parallel()
	const module = "github.com/opencmq/cmq/"
	out, err := exec.Command("go", "list", "-deps", module+"cmd/cmq").Output()
	require.NoError(t, err)
	copied := words(t, "Containerfile", "COPY ")
	for name := range strings.FieldsSeq(string(out)) {
		if path, own := strings.CutPrefix(name, module); own {
			folder, _, _ := strings.Cut(path, "/")
			require.True(t, slices.Contains(copied, folder), "the Containerfile does not copy %s", path)
		}
	}

	version := words(t, "../go.mod", "go ")[0]
	require.Contains(t, read(t, "Containerfile"), "golang:"+version[:strings.LastIndex(version, ".")]+" ")
}
