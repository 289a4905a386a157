package servercmd

import (
	"context"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/certs"
	"github.com/opencmq/cmq/internal/node/config"
)

// checkFiles is the part of --check-config that goes beyond loading the configuration. configFile may be empty.
func checkFiles(ctx context.Context, a *app.App, c *config.Config, configFile string) error {
	if err := checkKeyFile(ctx, c); err != nil {
		return err
	}
	in := c.StartInputs()
	_, err := certs.Load(certs.Config{Self: in.Node, Cluster: in.Cluster, Certificate: in.Certificate, ClientTLS: in.ClientTLS})
	if err != nil {
		return config.Problems{{Text: err.Error()}}
	}
	return checkServiceCanRead(ctx, a, c, configFile)
}
