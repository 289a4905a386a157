package servercmd

import (
	"context"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/node/config"
)

// checkServiceCanRead does nothing, because cmq has no service on Windows.
func checkServiceCanRead(context.Context, *app.App, *config.Config, string) error { return nil }
