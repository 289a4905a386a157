{{- /*
values.schema.json refuses unknown keys inside the sections that protect data. It admits unknown sections, because released
values may have some, for a parent chart or for YAML anchors. This refuses only a key that turns a protection on, in a section
whose name resembles the right one. Each row has the key, its section, and the pattern of such names.
*/}}
{{- $rows := list (list "secret" "tls" "^(tl|tsl|ssl)") (list "destination" "backup" "^b[ack]{2}") (list "from" "restore" "^re(st|cov)") }}
{{- $rows = concat $rows (list (list "keySecret" "storage or backup" "^(st|b[ack]{2}|encr|persist)") (list "issuers" "auth" "^(au|oidc)")) }}
{{- range $section, $values := omit .Values "tls" "storage" "backup" "restore" "auth" }}
{{- range $rows }}
{{- $key := first . }}
{{- if and (kindIs "map" $values) (regexMatch (last .) (lower $section)) (get $values $key) }}
{{- fail (printf "%s.%s would have no effect; %s belongs in the section %s. If the section is your own, rename it to x-%s" $section $key $key (index . 1) $section) }}
{{- end }}
{{- end }}
{{- end }}
