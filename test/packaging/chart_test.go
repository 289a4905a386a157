//go:build integration

package packaging

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/opencmq/cmq/internal/node/config"
)

// manifest has the fields of the chart's objects that the tests read.
type manifest struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Spec struct {
		UpdateStrategy struct{ Type string } `yaml:"updateStrategy"`
		Replicas       int
		Selector       selector
		Template       struct {
			Metadata struct{ Labels, Annotations map[string]string }
			Spec     podSpec
		}
		JobTemplate *manifest `yaml:"jobTemplate"`
		Ingress     []struct {
			From []struct {
				PodSelector selector `yaml:"podSelector"`
			}
		}
	}
}

type selector struct {
	MatchLabels map[string]string `yaml:"matchLabels"`
}

type podSpec struct {
	ServiceAccountName string      `yaml:"serviceAccountName"`
	InitContainers     []container `yaml:"initContainers"`
	Containers         []container
	Volumes            []volume
	Affinity           struct {
		PodAntiAffinity struct {
			Required []struct {
				TopologyKey   string   `yaml:"topologyKey"`
				LabelSelector selector `yaml:"labelSelector"`
			} `yaml:"requiredDuringSchedulingIgnoredDuringExecution"`
		} `yaml:"podAntiAffinity"`
	}
}

type volume struct {
	Name   string
	Secret struct {
		SecretName string `yaml:"secretName"`
		Items      []struct{ Key, Path string }
	}
}

type container struct {
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
}

// variables returns the value of each variable, or the field of the pod that it is taken from.
func (c container) variables(t *testing.T) map[string]string {
	all := map[string]string{}
	for _, e := range c.Env {
		require.NotContains(t, all, e.Name, "Kubernetes refuses a duplicate variable in a server-side apply")
		all[e.Name] = e.Value + e.ValueFrom.FieldRef.FieldPath
	}
	return all
}

// template is templateExactly, and turns TLS off unless the values have a section for it.
func template(t *testing.T, kubeVersion, values string) ([]byte, error) {
	switch {
	case regexp.MustCompile(`(^|[{\s])tls:`).MatchString(values):
	case strings.HasPrefix(values, "{"):
		values = "{tls: {required: false}, " + values[1:]
	default:
		values = "tls: {required: false}\n" + values
	}
	return templateExactly(t, kubeVersion, values)
}

// templateExactly renders the release "shop" with tools/chart, or with the program in the variable CMQ_HELM.
func templateExactly(t *testing.T, kubeVersion, values string) ([]byte, error) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(values), 0o600))
	chart, err := filepath.Abs(packagingDir + "helm/cmq")
	require.NoError(t, err)
	program := []string{"go", "-C", "../../tools", "run", "./chart"}
	if helm := os.Getenv("CMQ_HELM"); helm != "" {
		program = []string{helm}
	}
	args := append(program[1:], "template", "shop", chart, "--namespace", "queues", "--kube-version", kubeVersion, "--values", file)
	out, err := exec.Command(program[0], args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return out, err
}

// render returns the objects of the chart by kind and name.
func render(t *testing.T, kubeVersion, values string) map[string]manifest {
	out, err := template(t, kubeVersion, values)
	require.NoError(t, err)
	all := map[string]manifest{}
	for documents := yaml.NewDecoder(bytes.NewReader(out)); ; {
		var m manifest
		err := documents.Decode(&m)
		if errors.Is(err, io.EOF) {
			return all
		}
		require.NoError(t, err)
		all[m.Kind+"/"+m.Metadata.Name] = m
	}
}

const statefulSet = "StatefulSet/shop-cmq"

func TestChartRestartsPodsOnlyThroughTheRolloutJob(t *testing.T) {
	all := render(t, "1.30.0", "")
	require.Equal(t, "OnDelete", all[statefulSet].Spec.UpdateStrategy.Type)
	for name, want := range map[string]struct{ hook, args string }{
		"shop-cmq-rollout": {"post-upgrade,post-rollback", "kubernetes rollout shop-cmq"},
		"shop-cmq-prepare": {"pre-upgrade,pre-rollback", "kubernetes prepare shop-cmq --node-ids=1,2,3"},
		"shop-cmq-metrics": {"post-install,post-upgrade,post-rollback", "kubernetes metrics-token shop-cmq-metrics"},
	} {
		job := all["Job/"+name]
		pod := job.Spec.Template
		require.Equal(t, want.hook, job.Metadata.Annotations["helm.sh/hook"])
		require.Equal(t, want.args, strings.Join(pod.Spec.Containers[0].Args, " "))
		secretFile := pod.Spec.Containers[0].variables(t)["CMQ_CLUSTER_SECRET_FILE"]
		require.Equal(t, "shop-cmq/cluster-secret", pod.Spec.source(secretFile))
		require.Contains(t, all, "ServiceAccount/"+pod.Spec.ServiceAccountName)
		require.NotSubset(t, pod.Metadata.Labels, all[statefulSet].Spec.Selector.MatchLabels, "the job's pod must not count as a node")
		require.Equal(t, pod.Metadata.Labels, all["NetworkPolicy/shop-cmq"].Spec.Ingress[2].From[0].PodSelector.MatchLabels)
	}
}

func TestChartPutsEachPodOnItsOwnMachine(t *testing.T) {
	set := render(t, "1.30.0", "")[statefulSet].Spec
	rules := set.Template.Spec.Affinity.PodAntiAffinity.Required
	require.Len(t, rules, 1)
	require.Equal(t, "kubernetes.io/hostname", rules[0].TopologyKey)
	require.Equal(t, set.Selector, rules[0].LabelSelector)
	require.Empty(t, render(t, "1.30.0", "allowSharedMachines: true")[statefulSet].Spec.Template.Spec.Affinity.PodAntiAffinity.Required)
}

func TestChartTellsNodesTheirZones(t *testing.T) {
	const label = "metadata.labels['topology.kubernetes.io/zone']"
	for _, row := range []struct{ version, values, variable string }{
		{"1.35.1-gke.100", "nodes: 5", label},
		{"1.34.0", "zoneSource: podLabel", label},
		{"1.34.0", "env: {CMQ_NODE_ZONE: here}", "here"},
		{"1.34.0", "zoneSource: null", ""}, // as after helm upgrade --reuse-values
		{"1.35.0", "zoneSource: machine", ""},
	} {
		all := render(t, row.version, row.values)
		pod := all[statefulSet].Spec.Template.Spec
		variables := pod.Containers[0].variables(t)
		if row.variable != "" {
			require.Equal(t, row.variable, variables["CMQ_NODE_ZONE"], row)
			require.NotContains(t, all, "ClusterRole/queues.shop-cmq-zone", row)
			continue
		}
		require.NotContains(t, variables, "CMQ_NODE_ZONE", "even an empty variable would override the file")
		require.Contains(t, pod.InitContainers[0].Args, "--machine=$(MACHINE)")
		require.Equal(t, "spec.nodeName", pod.InitContainers[0].variables(t)["MACHINE"])
		require.Equal(t, []string{"server", "--config=" + pod.InitContainers[0].Args[2]}, pod.Containers[0].Args)
		require.Contains(t, all, "ClusterRoleBinding/queues.shop-cmq-zone")
		require.Contains(t, all, "ServiceAccount/"+pod.ServiceAccountName)
	}
}

func TestChartGivesAPodAnotherNodeID(t *testing.T) {
	pod := render(t, "1.35.0", "{nodes: 4, nodeIds: {4: 6, 5: 7}}")[statefulSet].Spec.Template.Spec
	variables := pod.Containers[0].variables(t)
	require.NotContains(t, variables, "CMQ_NODE_ID")
	require.Contains(t, pod.InitContainers[0].Args, "--node-ids=1,2,3,6")
	require.Regexp(t, `^1=shop-cmq-1\..*,6=shop-cmq-4\.shop-cmq-nodes\.queues\.svc:7672$`, variables["CMQ_CLUSTER_NODES"])
}

func TestChartMountsTheStorageKey(t *testing.T) {
	const values = "storage: {keySecret: disk-keys}\n"
	node := render(t, "1.35.0", values)[statefulSet].Spec.Template.Spec.Containers[0]
	assert.Equal(t, "/etc/cmq-storage/storage-key", node.variables(t)["CMQ_STORAGE_KEY_FILE"])
	text, err := template(t, "1.35.0", values)
	require.NoError(t, err)
	assert.Contains(t, string(text), "{name: storage-key, mountPath: /etc/cmq-storage, readOnly: true}")
	assert.Contains(t, string(text), `secretName: "disk-keys"`)
	assert.NotContains(t, render(t, "1.35.0", "")[statefulSet].Spec.Template.Spec.Containers[0].variables(t), "CMQ_STORAGE_KEY_FILE")
}

func TestChartKeepsTheMeaningOfEnvValues(t *testing.T) {
	want := map[string]string{
		"CMQ_CLUSTER_BALANCE": "off", "CMQ_CLUSTER_SPREAD": "on", "CMQ_TCP_ADDR": "off", "GOGC": "off", "OTHER": "false", "CMQ_SITE_NAME": "no",
		"CMQ_STORAGE_SEGMENT_BYTES": "67108864", "CMQ_PUSH_ALLOW": "10.0.0.0/8,fd00::/8",
	}
	values := `env:
  CMQ_CLUSTER_BALANCE: off
  CMQ_CLUSTER_SPREAD: on
  CMQ_TCP_ADDR: off
  GOGC: off
  OTHER: false
  CMQ_SITE_NAME: "no"
  CMQ_STORAGE_SEGMENT_BYTES: 67108864
  CMQ_PUSH_ALLOW: [10.0.0.0/8, "fd00::/8"]
`
	for _, name := range booleanSettings() {
		values, want[name] = values+"  "+name+": false\n", "false"
	}
	require.Contains(t, want, "CMQ_TLS_REQUIRED")
	got := render(t, "1.35.0", values)[statefulSet].Spec.Template.Spec.Containers[0].variables(t)
	for name, value := range want {
		assert.Equal(t, value, got[name], "%s; a new Boolean setting must be listed in cmq.envValue of _helpers.tpl", name)
	}
}

// booleanSettings returns the variables of the settings that take true or false.
func booleanSettings() (names []string) {
	for _, k := range config.Keys() {
		if k.IsBoolean() {
			names = append(names, k.Env)
		}
	}
	return names
}

// Each variable that the chart sets is a setting of the server.
func TestChartSetsOnlyKnownSettings(t *testing.T) {
	known := []string{"POD"}
	for _, k := range config.Keys() {
		known = append(known, k.Env)
	}
	for name := range render(t, "1.35.0", "")[statefulSet].Spec.Template.Spec.Containers[0].variables(t) {
		assert.Contains(t, known, name)
	}
}

func TestChartRequiresTLSUnlessToldOtherwise(t *testing.T) {
	const ownCertificate = "env: {CMQ_TLS_CERT_FILE: /own/tls.crt, CMQ_TLS_KEY_FILE: /own/tls.key}"
	for _, values := range []string{"", "tls: null", ownCertificate} {
		_, err := templateExactly(t, "1.35.0", values)
		require.ErrorContains(t, err, "--set tls.secret=NAME", values)
		require.ErrorContains(t, err, "--set tls.required=false", values)
	}
	for values, want := range map[string]string{
		"tls: {secret: certificate}":                  "true",
		"tls: {secret: certificate, required: false}": "false",
		"tls: {required: false}":                      "false",
		"{tls: null, env: {CMQ_TLS_REQUIRED: false}}": "false",
	} {
		node := render(t, "1.35.0", values)[statefulSet].Spec.Template.Spec.Containers[0]
		require.Equal(t, want, node.variables(t)["CMQ_TLS_REQUIRED"], values)
	}
}

func TestChartRefusesWrongValues(t *testing.T) {
	for values, want := range map[string]string{
		"nodes: 0":                    "nodes is 0",
		"nodes: three":                "nodes is three",
		"nodeIds: {3: 1}":             "pod 3 would have the node id 1",
		"{nodes: 5, nodeIds: {4: 5}}": "set nodeIds.5",
		"replicas: 4":                 "give 3 or 5",
		"replicas: 5":                 "need at least five nodes",
		"zoneSource: rack":            "zoneSource is rack",
		"env: {CMQ_LOG: {level: x}}":  "env.CMQ_LOG is a map",
	} {
		_, err := template(t, "1.35.0", values)
		assert.ErrorContains(t, err, want, values)
	}
}

func TestChartFitsTheDisruptionBudgetToTheReplicas(t *testing.T) {
	for values, parts := range map[string][]string{
		"{nodes: 5, replicas: null}": {"maxUnavailable: 1"},
		"{nodes: 5, replicas: 5}":    {"maxUnavailable: 2", `{name: CMQ_CLUSTER_REPLICAS, value: "5"}`, "--replicas=5"},
	} {
		out, err := template(t, "1.35.0", values)
		require.NoError(t, err)
		for _, part := range parts {
			assert.Contains(t, string(out), part)
		}
	}
}

// Argo CD renders the chart again and again, without lookups.
func TestChartRendersNoSecret(t *testing.T) {
	first, err := template(t, "1.35.0", "")
	require.NoError(t, err)
	second, err := template(t, "1.35.0", "")
	require.NoError(t, err)
	assert.Equal(t, string(first), string(second))

	all := render(t, "1.35.0", "")
	assert.NotContains(t, all, "Secret/shop-cmq")
	job := all["Job/shop-cmq-secret"].Spec.Template.Spec
	assert.Equal(t, "app.kubernetes.io/name=cmq,app.kubernetes.io/instance=shop", job.flag("labels"))
	assert.NotContains(t, render(t, "1.35.0", "existingSecret: keys"), "Role/shop-cmq-secret")
}

// Argo CD starts a later phase or wave only when all pods are ready, but the rollout is what replaces pods that are not.
func TestChartLetsArgoCDRunTheRolloutBesideTheStatefulSet(t *testing.T) {
	all := render(t, "1.35.0", "")
	require.Contains(t, all, "Job/shop-cmq-rollout")
	for name, m := range all {
		annotations, phase := m.Metadata.Annotations, ""
		switch {
		case name == "Job/shop-cmq-rollout", name == "Job/shop-cmq-metrics":
			phase = "Sync"
			assert.NotContains(t, annotations, "helm.sh/hook-weight", "Argo CD takes it as the wave")
		case annotations["helm.sh/hook"] != "":
			phase = "PreSync"
		}
		assert.Equal(t, phase, annotations["argocd.argoproj.io/hook"], name)
	}
}

func TestChartRefusesMisspelledProtections(t *testing.T) {
	for values, want := range map[string]string{
		"tls: {secretName: a}":      "secretName",
		"storage: {keysecret: a}":   "keysecret",
		"backup: {destinaton: a}":   "destinaton",
		"restore: {source: a}":      "source",
		"auth: {isuers: []}":        "isuers",
		"TLS: {secret: a}":          "belongs in the section tls",
		"backups: {destination: a}": "belongs in the section backup",
	} {
		_, err := template(t, "1.35.0", values)
		assert.ErrorContains(t, err, want, values)
	}
	render(t, "1.35.0", "{enabled: true, team: {name: a}, global: {secret: a}, x-tls: {secret: a}}")
	render(t, "1.35.0", "{backup: false, mail: {from: a}, ingress: {secret: a}, argocd: {destination: a}}")
}

func TestChartAnnotatesThePodsOfAllJobs(t *testing.T) {
	annotated := map[string]bool{}
	for _, values := range []string{`backup: {destination: "s3://b/p"}`, `existingSecret: keys, restore: {from: "s3://b/p"}`} {
		for name, m := range render(t, "1.35.0", "{jobPodAnnotations: {inject: false}, "+values+"}") {
			if m.Spec.JobTemplate != nil {
				m = *m.Spec.JobTemplate
			}
			if strings.Contains(name, "Job/") {
				assert.Equal(t, map[string]string{"inject": "false"}, m.Spec.Template.Metadata.Annotations, name)
				annotated[name] = true
			}
		}
	}
	assert.Len(t, annotated, 6)
}
