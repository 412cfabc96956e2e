{{/*
Refuses an upgrade whose rollout would lose a shard's quorum. Kubernetes restarts the highest pod without regard to the
lower ones (kubernetes/kubernetes#96218). If that pod is down itself, the rollout waits until it is ready, which gives
the shard a member to spare. Takes a list: the context of the shard's data nodes, and their new pod template.
*/}}
{{- define "hamok.checkQuorum" -}}
{{- $template := index . 1 -}}
{{- with index . 0 -}}
{{- $isForced := has (toString .Values.allowQuorumLoss) (list "true" (toString .Release.Revision)) -}}
{{- if and .Release.IsUpgrade (not $isForced) (not (include "hamok.isInMaintenance" .)) -}}
{{- $name := include "hamok.shardName" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $ready := dig "status" "readyReplicas" 0 $live -}}
{{- if include "hamok.hasWitnesses" . -}}
{{- $witnesses := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hamok.witnessName" .) -}}
{{- $ready = add $ready (dig "status" "readyReplicas" 0 $witnesses) -}}
{{- end -}}
{{- $count := int (include "hamok.dataNodeCount" .) -}}
{{- /* Scaling changes the quorum, and an unfinished rollout may need this upgrade to correct it. */ -}}
{{- $isSettled := and (eq (int (dig "spec" "replicas" 0 $live)) $count) (eq (dig "status" "currentRevision" "" $live) (dig "status" "updateRevision" "" $live)) -}}
{{- $hasBareQuorum := and (gt (int .Values.replicas) 1) (eq (int $ready) (int (add1 (div .Values.replicas 2)))) -}}
{{- /* The conditions are nested, because older versions of Helm evaluate all arguments of "and" and "or". */ -}}
{{- if and $isSettled $hasBareQuorum -}}
{{- if include "hamok.changesPods" (list $live $template .templateChecksum) -}}
{{- $pod := printf "%s-%d" $name (sub $count 1) -}}
{{- /* A forbidden lookup fails the upgrade, so it comes last. Helm's error then shows the name of its template. */ -}}
{{- $isReady := eq (int (dig "status" "readyReplicas" 0 $live)) $count -}}
{{- if not $isReady -}}
{{- $isReady = include "hamok.isReady: a pod is down, so this upgrade needs the permission to get pods, or allowQuorumLoss=true" (list .Release.Namespace $pod) -}}
{{- end -}}
{{- if $isReady -}}
{{- fail (printf "this upgrade restarts %s while only %d of %d pods are ready, so %s would lose its quorum. Repair the pods that are down (kubectl -n %s get pods -l app.kubernetes.io/instance=%s), or accept an outage with --set allowQuorumLoss=%d" $pod (int $ready) (int .Values.replicas) $name .Release.Namespace .Release.Name .Release.Revision) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Not empty if the pod template changes. The live one has Kubernetes' defaults, so its checksum is compared. That does not
cover "kubectl set image". Takes a list: the live StatefulSet, the new template and its checksum.
*/}}
{{- define "hamok.changesPods" -}}
{{- $live := index . 0 -}}
{{- if ne (dig "metadata" "annotations" "hamok/template-checksum" "" $live) (index . 2) }}true{{ end -}}
{{- if ne (first $live.spec.template.spec.containers).image (first (index . 1).spec.containers).image }}true{{ end -}}
{{- end -}}

{{/* "true" or empty. Takes a list: the namespace and the pod's name. */}}
{{- define "hamok.isReady: a pod is down, so this upgrade needs the permission to get pods, or allowQuorumLoss=true" -}}
{{- range lookup "v1" "Pod" (index . 0) (index . 1) | dig "status" "conditions" list -}}
{{- if and (eq .type "Ready") (eq .status "True") }}true{{ end -}}
{{- end -}}
{{- end -}}
