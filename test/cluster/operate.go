package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// Try runs a command of an operator at the first node, and gives its output, which is JSON. The error has all that it said.
func (c *Cluster) Try(ctx context.Context, args ...string) ([]byte, error) {
	n := c.Nodes[0]
	cmd := exec.CommandContext(ctx, n.Binary, slices.Concat(args, []string{"-o", "json", "--admin", n.Admin, "--secret-file", c.secret})...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("cmq %s at %s: %w\n%s%s", strings.Join(args, " "), n.Admin, err, &said, out)
	}
	return out, err
}

// Run is Try for a command that must succeed, and soon.
func (c *Cluster) Run(args ...string) []byte {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	out, err := c.Try(ctx, args...)
	require.NoError(c.t, err)
	return out
}

// Ask is Run that reads the output: one value, or one a line.
func Ask[T any](c *Cluster, args ...string) (all []T) {
	c.t.Helper()
	out := c.Run(args...)
	for values := json.NewDecoder(bytes.NewReader(out)); values.More(); {
		var v T
		require.NoError(c.t, values.Decode(&v), "%s", out)
		all = append(all, v)
	}
	return all
}

// Link makes an empty cluster the other site of this one, and does not wait for the copies.
func (c *Cluster) Link(empty *Cluster) {
	c.t.Helper()
	empty.Run("site", "link", "--no-wait", Ask[struct{ Code string }](c, "site", "link")[0].Code)
}

// KillAll ends all processes at once.
func (c *Cluster) KillAll() {
	for _, n := range c.Nodes {
		c.Doom(n)
	}
	for _, n := range c.Nodes {
		n.Ended()
	}
}
