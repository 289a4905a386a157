package queuecmd

import (
	"cmp"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
)

const regionHelp = "The ARN has the region in AWS_REGION or AWS_DEFAULT_REGION, or else " + api.DefaultRegion + ". The cluster accepts any region."

// awsRegion returns the region that an AWS client would take from the same environment.
func awsRegion(a *app.App) string {
	return cmp.Or(a.Env("AWS_REGION"), a.Env("AWS_DEFAULT_REGION"), api.DefaultRegion)
}

// addressRows returns table rows for the parts of the address that are known.
func addressRows(address client.AWSAddress) (rows [][]string) {
	if address.URL != "" {
		rows = append(rows, []string{"URL", address.URL})
	}
	if address.ARN != "" {
		rows = append(rows, []string{"ARN", address.ARN})
	}
	return rows
}
