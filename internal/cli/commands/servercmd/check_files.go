package servercmd

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/certs"
	"github.com/opencmq/cmq/internal/node/config"
)

// checkFiles is the part of --check-config that goes beyond loading the configuration. It returns all errors that it
// finds. configFile may be empty.
func checkFiles(ctx context.Context, a *app.App, c *config.Config, configFile string) error {
	in := c.StartInputs()
	_, err := certs.Load(certs.Config{Self: in.Node, Cluster: in.Cluster, Certificate: in.Certificate, ClientTLS: in.ClientTLS})
	if err != nil {
		err = config.Problems{{Text: err.Error()}}
	}
	return errors.Join(err, checkKeyFile(ctx, c), checkNotDevDirectory(c.DataDir), c.CheckPeersAreReady(),
		checkServiceCanRead(ctx, a, c, configFile))
}
