//go:build integration

package packaging

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secureValues turn on everything that needs a mounted file.
const secureValues = `
existingSecret: keys
nodeIds: {1: 7}
tls: {secret: certificate, clientCASecret: clients}
storage: {keySecret: disk-keys}
auth: {issuers: [{name: k8s, url: "https://k8s.test", token_file: /var/run/secrets/kubernetes.io/serviceaccount/token}]}
backup: {destination: "s3://backups/shop", keySecret: backup-keys}
extraVolumes: [{name: login, secret: {secretName: login, items: [{key: client, path: client}]}}]
extraVolumeMounts: [{name: login, mountPath: /etc/login}]
`

// source returns where a file of the pod's container comes from: SECRET/KEY, the name of another kind of volume, or "".
func (p podSpec) source(file string) string {
	for _, mount := range p.Containers[0].VolumeMounts {
		for _, volume := range p.Volumes {
			if volume.Name != mount.Name || mount.MountPath != path.Dir(file) {
				continue
			}
			for _, item := range volume.Secret.Items {
				if item.Path == path.Base(file) {
					return volume.Secret.SecretName + "/" + item.Key
				}
			}
			return volume.Name
		}
	}
	return ""
}

// flag returns the value of an argument --name=value of the pod's container.
func (p podSpec) flag(name string) string {
	for _, arg := range p.Containers[0].Args {
		if value, found := strings.CutPrefix(arg, "--"+name+"="); found {
			return value
		}
	}
	return ""
}

func TestChartMountsTheFilesOfNodesAndBackups(t *testing.T) {
	const token = "/var/run/secrets/kubernetes.io/serviceaccount/token"
	all := render(t, "1.35.0", secureValues)
	node := all[statefulSet].Spec.Template.Spec
	variables := node.Containers[0].variables(t)
	assert.Equal(t, "certificate/tls.crt", node.source(variables["CMQ_TLS_CERT_FILE"]))
	assert.Equal(t, "certificate/tls.key", node.source(variables["CMQ_TLS_KEY_FILE"]))
	assert.Equal(t, "certificate/ca.crt", node.source(variables["CMQ_SERVER_CA"]))
	assert.Equal(t, "clients/ca.crt", node.source(variables["CMQ_TLS_CLIENT_CA_FILE"]))
	assert.Equal(t, "true", variables["CMQ_TLS_REQUIRED"])
	assert.Contains(t, variables["CMQ_AUTH_ISSUERS"], token)
	assert.Equal(t, "service-account", node.source(token))
	assert.Equal(t, "login/client", node.source("/etc/login/client"))

	job := all["CronJob/shop-cmq-backup"].Spec.JobTemplate.Spec.Template
	assert.Equal(t, "keys/cluster-secret", job.Spec.source(job.Spec.flag("secret-file")))
	assert.Equal(t, "backup-keys/backup-key", job.Spec.source(job.Spec.flag("key-file")))
	assert.Equal(t, "certificate/ca.crt", job.Spec.source(job.Spec.flag("server-ca")))
	assert.Equal(t, "https://shop-cmq-nodes.queues.svc:7673", job.Spec.flag("admin"))
	assert.Equal(t, all["NetworkPolicy/shop-cmq"].Spec.Ingress[2].From[0].PodSelector.MatchLabels, job.Metadata.Labels)

	// These are the values after helm upgrade --reuse-values from an earlier chart.
	all = render(t, "1.30.0", "{tls: {required: false}, auth: null, backup: null, restore: null}")
	assert.Empty(t, all[statefulSet].Spec.Template.Spec.source(token), "only an issuer needs the token")
	assert.NotContains(t, all, "CronJob/shop-cmq-backup")
}

func TestChartStopsNoNodeDuringARestore(t *testing.T) {
	all := render(t, "1.35.0", secureValues+`restore: {from: "s3://backups/old", generation: 4}`)
	for _, name := range []string{"CronJob/shop-cmq-backup", "Job/shop-cmq-rollout"} {
		assert.NotContains(t, all, name)
	}
	set := all[statefulSet].Spec
	require.Equal(t, 3, set.Replicas)
	assert.Equal(t, []string{"kubernetes", "await-restore", "/var/lib/cmq"}, set.Template.Spec.InitContainers[0].Args)
	job := all["Job/shop-cmq-restore-1"].Spec.Template.Spec
	require.Subset(t, job.Containers[0].Args, []string{"s3://backups/old", "--cluster=shop-cmq", "--node=7", "--generation=4"})
	assert.NotContains(t, job.Containers[0].Args, "--plaintext")
	assert.Equal(t, "disk-keys/storage-key", job.source(job.flag("storage-key-file")))
}

func TestChartRefusesValuesThatWouldFailLater(t *testing.T) {
	for values, want := range map[string]string{
		`{backup: {destination: "s3://b/p"}, storage: {keySecret: k}}`:             "set backup.keySecret",
		`{backup: {destination: "s3://b/p"}, env: {CMQ_TLS_ADMIN_REQUIRED: true}}`: "would refuse the backup job",

		`backup: {destination: /tmp/backup}`:         "a folder in backup.extraVolumeMounts",
		`backup: {destination: "s3://b/p", keep: 0}`: "backup.keep is 0",
		`restore: {from: "s3://b/p"}`:                "set existingSecret",
		`tls: {clientCASecret: clients}`:             "set tls.secret",
	} {
		_, err := template(t, "1.35.0", values)
		assert.ErrorContains(t, err, want, values)
	}
}
