//go:build integration

package packaging

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChartChecksTheConfigurationBeforeARollout(t *testing.T) {
	all := render(t, "1.35.0", secureValues)
	node, job := all[statefulSet].Spec.Template.Spec, all["Job/shop-cmq-rollout"].Spec.Template.Spec
	check := job.InitContainers[0]
	require.Equal(t, []string{"server", "--check-config"}, check.Args)

	want := node.Containers[0].variables(t)
	want["POD"] = "shop-cmq-1"
	want["CMQ_NODE_ID"] = "7"
	delete(want, "CMQ_NODE_ZONE")
	require.Equal(t, want, check.variables(t))
	require.Equal(t, node.Containers[0].VolumeMounts, check.VolumeMounts)
	require.Subset(t, job.Volumes, append(node.Volumes, volume{Name: "data"}))
	mounts := job.Containers[0].VolumeMounts
	require.Len(t, mounts, 1, "only the check gets the other secrets")
	require.Equal(t, "cluster-secret", mounts[0].Name)
}
