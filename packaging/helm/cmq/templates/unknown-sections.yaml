{{- /*
values.schema.json refuses unknown keys inside the sections that protect data. It admits unknown sections, because released
values may have some, for a parent chart or for YAML anchors. But such a section must not have a key that turns a protection on.
*/}}
{{- $owners := dict "secret" "tls" "keySecret" "storage or backup" "destination" "backup" "from" "restore" "issuers" "auth" }}
{{- $known := list "tls" "storage" "backup" "restore" "auth" "global" "env" "nodeSelector" "podAnnotations" "jobPodAnnotations" }}
{{- range $section, $values := .Values }}
{{- if and (kindIs "map" $values) (not (has $section $known)) (not (hasPrefix "x-" $section)) }}
{{- range $key, $owner := $owners }}
{{- if get $values $key }}
{{- fail (printf "%s.%s would have no effect; %s belongs in the section %s. Begin a section of your own with x-" $section $key $key $owner) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
