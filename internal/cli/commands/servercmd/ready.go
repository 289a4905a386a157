package servercmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/node/config"
)

// Ready builds cmq ready.
func Ready(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "ready", Short: "check whether a node serves clients, for the health check of a container", Args: cmdline.ExactArgs(),
		Long: "Requests /readyz from a node. The exit code is 0 if the node serves clients, and 1 if it does not or cannot be reached.\n" +
			"Unlike cmq doctor, it does not fail because of a warning.",
		Annotations: map[string]string{app.IgnoresLogin: "true"},
	}
	var admin string
	a.AdminFlag(cmd, &admin)
	pid := cmd.Flags().Int("pid", 0, "process id of a cmq server; check the address in that server's configuration instead of --admin (Linux only)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if address := addressOfServer(a, fmt.Sprintf("/proc/%d", *pid)); address != "" {
			admin = address
		}
		c, err := (&app.Operator{App: a, Admin: admin}).UnsignedClient()
		if err != nil {
			return err
		}
		if !adminapi.UsesTLS(c.URL) { // the check has no secret, and is always served without TLS
			c.Transport = httpclient.Direct()
		}
		if err := askReady(cmd.Context(), c.Transport, c.URL); err != nil {
			return err
		}
		return a.Show(map[string]bool{"ready": true}, nil, [][]string{{"ready"}})
	}
	return cmd
}

// askReady returns nil if the node is ready. It looks only at the HTTP status, and does not use adminapi.Client: if a node has no admin address,
// base is its address for clients, whose responses that client rejects.
func askReady(ctx context.Context, transport http.RoundTripper, base string) error {
	ctx, cancel := context.WithTimeout(ctx, adminapi.DefaultTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+adminapi.GetReadiness.Path, nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s cannot be reached: %v", base, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	checks, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // the status is enough for the result
	failing := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(checks)), "\n"), func(line string) bool { return strings.HasPrefix(line, "[+]") })
	return fmt.Errorf("the node at %s is not ready (status %d):\n%s", base, resp.StatusCode, strings.Join(failing, "\n"))
}

// addressOfServer returns the address at which a cmq server answers /readyz, from its flags, variables and configuration file. procDir is the
// directory of the process below /proc. The process may also be an init program that has the server's command line as its arguments, as with
// "docker run --init". The result is empty for any other process.
func addressOfServer(a *app.App, procDir string) string {
	list := func(name string) []string {
		data, _ := os.ReadFile(filepath.Join(procDir, name)) // empty if there is no such process
		return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
	}
	args, flags := list("cmdline"), Server(a, nil).Flags()
	i := slices.Index(args, "server")
	if i < 1 || filepath.Base(args[i-1]) != "cmq" || flags.Parse(args[i+1:]) != nil {
		return ""
	}
	file := flags.Lookup("config").Value.String()
	if file != "" && !filepath.IsAbs(file) {
		file = procDir + "/cwd/" + file
	}
	c, _ := config.Load(config.Sources{File: file, Environ: list("environ"), Flags: flags}) // the addresses are set even if another setting is wrong
	address := c.Admin.Addr
	if address == config.Off {
		address = c.HTTP.Addr
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
