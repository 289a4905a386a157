package kube

import (
	"fmt"
	"maps"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// replacesFiles reports whether the pod that follows a running one gets other files. The node's check of its present
// files then says nothing about the next start, and would block the rollout that repairs them.
//
// A node whose storage key file or cluster secret is wrong may hold the last good copy, so then that file must change.
func replacesFiles(running, next *podSpec, state *adminapi.State) bool {
	for _, variable := range wrongKeyFiles(state) {
		before, after := running.fileSources(), next.fileSources()
		file := before[variable]
		unrelated := func(name, _ string) bool { return name != variable && !strings.HasPrefix(file+"/", name+"/") }
		maps.DeleteFunc(before, unrelated)
		maps.DeleteFunc(after, unrelated)
		if file != "" && maps.Equal(before, after) {
			return false
		}
	}
	return !maps.Equal(running.fileSources(), next.fileSources())
}

// wrongKeyFiles returns the variables of the key files with which a node could not start.
func wrongKeyFiles(state *adminapi.State) (variables []string) {
	namesSecret := strings.Contains(strings.Join(state.RestartProblems, " "), "cluster.secret_file")
	if e := state.StorageEncryption; e != nil && e.RefusedReload != "" {
		variables = append(variables, "CMQ_STORAGE_KEY_FILE")
	}
	if e := state.Encryption; namesSecret || (e != nil && e.RefusedReload != "") {
		variables = append(variables, "CMQ_CLUSTER_SECRET_FILE")
	}
	return variables
}

// fileSources returns the variables that name the node's files or its key command, and the source of each mounted path.
func (s *podSpec) fileSources() map[string]string {
	volumes, sources := map[string]string{}, map[string]string{}
	for _, v := range s.Volumes {
		volumes[v.Name] = v.source()
	}
	for _, c := range s.Containers {
		if c.Name != nodeContainer {
			continue
		}
		for _, e := range c.Env {
			namesFile := strings.HasPrefix(e.Name, "CMQ_") && strings.HasSuffix(e.Name, "_FILE")
			if namesFile || e.Name == "CMQ_STORAGE_KEY_COMMAND" {
				sources[e.Name] = e.Value
			}
		}
		for _, m := range c.VolumeMounts {
			if source := volumes[m.Name]; source != "" {
				sources[strings.TrimSuffix(m.MountPath, "/")] = source + m.SubPath
			}
		}
	}
	return sources
}

// source describes the Secrets, the ConfigMap or the CSI store of a volume. It is empty for other volumes, such as the
// claims and tokens that Kubernetes adds to a pod, and that its template lacks.
func (v *volume) source() (text string) {
	parts := []object{v.Secret, v.ConfigMap, v.CSI}
	for _, s := range v.Projected.Sources {
		parts = append(parts, s.Secret)
	}
	for _, part := range parts {
		if part != nil {
			text += fmt.Sprint(part) // with sorted keys
		}
	}
	return text
}
