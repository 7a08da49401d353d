{{- /* A size in bytes. Takes the size, and the factors of its units. Nothing: it has another form. */}}
{{- define "holdfast.bytes" -}}
{{- $text := include "holdfast.text" (first .) }}
{{- $number := regexFind "^[0-9.]+([eE][-+]?[0-9]+)?" $text }}
{{- $factor := get (last .) (trimPrefix $number $text) }}
{{- if and $number $factor }}{{ mulf $number $factor | int64 }}{{ end }}
{{- end }}

{{- /* The options that the values give, as JSON. Those in `env` are there with the value null. */}}
{{- define "holdfast.givenOptions" -}}
{{- $given := include "holdfast.texts" (list .Values.config) | fromJson }}
{{- if eq (get $given "resident-memory") "1gb" }}{{ $_ := unset $given "resident-memory" }}{{ end }}
{{- range .Values.env }}
  {{- if hasPrefix "HOLDFAST_" .name }}{{ $_ := set $given (trimPrefix "HOLDFAST_" .name | lower | replace "_" "-") nil }}{{ end }}
{{- end }}
{{- toJson $given }}
{{- end }}

{{- /* The megabytes of maxmemory with which a node stays within the pod's limit (docs/cache.md). Nothing: there is no limit,
       or the values give maxmemory. */}}
{{- define "holdfast.fittingMegabytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $limits := (.Values.resources | default dict).limits | default dict }}
{{- $limit := include "holdfast.bytes" (list $limits.memory $units) }}
{{- if and (int64 $limit) (not (hasKey (include "holdfast.givenOptions" . | fromJson) "maxmemory")) }}
  {{- div (mul (sub (div $limit 1048576) 32) 10) 14 | max 1 }}
{{- end }}
{{- end }}

{{- /* Those, unless a given resident-memory may leave no room below them: writes would then be refused before values go to disk. */}}
{{- define "holdfast.derivedMegabytes" -}}
{{- $units := dict "" 1 "b" 1 "k" 1e3 "m" 1e6 "g" 1e9 "kb" 1024 "mb" 1048576 "gb" 1073741824 "tb" 1099511627776 }}
{{- $given := get (include "holdfast.givenOptions" . | fromJson) "resident-memory" | default "0" }}
{{- range .Values.env }}
  {{- if eq .name "HOLDFAST_RESIDENT_MEMORY" }}{{ $given = include "holdfast.text" .value }}{{ end }}
{{- end }}
{{- $resident := include "holdfast.bytes" (list (lower $given) $units) }}
{{- $fitting := include "holdfast.fittingMegabytes" . }}
{{- if or (eq $resident "0") (and $resident (le (add (div $resident 1048576) 20) (int64 $fitting))) }}{{ $fitting }}{{ end }}
{{- end }}

{{- /* All options that become variables, as JSON. */}}
{{- define "holdfast.options" -}}
{{- $caches := dict
      "pure" (dict "memory-databases" "all" "maxmemory-policy" "allkeys-lru")
      "memory" (dict "memory-databases" "1" "memory-databases-policy" "allkeys-lru")
      "durable" (dict "cache-databases" "1" "cache-policy" "allkeys-lru") }}
{{- $options := get $caches (.Values.cache | default "") | default dict }}
{{- $derived := include "holdfast.derivedMegabytes" . }}
{{- with $derived }}{{ $_ := set $options "maxmemory" (print . "mb") }}{{ end }}
{{- /* A cache evicts its keys. With resident-memory it would move them to disk, until that is full. */}}
{{- if and (not .Values.cache) (eq (toString (get (.Values.config | default dict) "resident-memory")) "1gb") }}
  {{- $fits := div (mul (int64 $derived) 3) 4 }}
  {{- $_ := set $options "resident-memory" (ternary (print $fits "mb") "1gb" (and (gt $fits 0) (lt $fits 1024))) }}
{{- end }}
{{- range $name, $value := include "holdfast.givenOptions" . | fromJson }}{{ $_ := set $options $name $value }}{{ end }}
{{- include "holdfast.texts" (list $options) }}
{{- end }}
