package kube

import (
	"fmt"
	"maps"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

const storageKeyVariable = "CMQ_STORAGE_KEY_FILE"

// replacesFiles reports whether the pod that follows a running one gets other files. The node's check of its present
// files then says nothing about the next start, and would block the rollout that repairs them.
//
// A node that has rejected its storage key file may hold the last copy of the key, so then only that file counts.
func replacesFiles(running, next *podSpec, state *adminapi.State) bool {
	before, after := running.fileSources(), next.fileSources()
	keyFile := before[storageKeyVariable]
	if e := state.StorageEncryption; e != nil && e.RefusedReload != "" && keyFile != "" {
		unrelated := func(name, _ string) bool {
			return name != storageKeyVariable && !strings.HasPrefix(keyFile+"/", name+"/")
		}
		maps.DeleteFunc(before, unrelated)
		maps.DeleteFunc(after, unrelated)
	}
	return !maps.Equal(before, after)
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
