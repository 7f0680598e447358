{{- if .Values.metrics.prometheusRule.enabled }}
{{- $labels := printf "namespace=%q,job=\"%s-nodes\"" .Release.Namespace (include "balsa.name" .) }}
{{- $nodes := printf "{%s}" $labels }}
# The suggested alerts of docs/metrics.md.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    - name: {{ include "balsa.name" . }}
      rules:
        - alert: BalsaNodeDown
          expr: up{{ $nodes }} == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: A node does not answer. Restart or replace it.
        - alert: BalsaNoNodes
          expr: absent(up{{ $nodes }})
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: No node is running. Check the pods and their volumes.
        - alert: BalsaCriticalProblem
          expr: max by (namespace, job) (balsa_health_problems{severity="critical",{{ $labels }}}) > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: The cluster has a critical problem. balsa status has the remedy.
        - alert: BalsaWarning
          expr: max by (namespace, job) (balsa_health_problems{severity="warning",{{ $labels }}}) > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: The cluster has a problem. balsa status has the remedy.
        {{- if include "balsa.proxies" . | int }}
        {{- $proxies := printf "{namespace=%q,job=\"%s-proxy-metrics\"}" .Release.Namespace (include "balsa.name" .) }}
        - alert: BalsaProxyDown
          expr: up{{ $proxies }} == 0 or absent(up{{ $proxies }})
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: A proxy does not answer, or none is running. Check the proxies' pods.
        - alert: BalsaProxyCannotServe
          expr: balsa_proxy_serving_nodes{{ $proxies }} == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: No node serves a proxy. The proxy's /health has each node's reason.
        - alert: BalsaProxyWarning
          expr: balsa_proxy_problems{{ $proxies }} > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: A proxy may fail later, as in a failover. Its /health has the problem.
        {{- end }}
        {{- if gt (int .Values.shards) 1 }}
        - alert: BalsaShardDown
          expr: min by (namespace, job, shard) (balsa_shard_up{{ $nodes }}) == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: A shard has no reachable leader, so its slots are unavailable. Start its nodes.
        - alert: BalsaShardsDiffer
          expr: max by (namespace, job) (balsa_health_problem{code="shards_differ",{{ $labels }}}) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: Shards have different users, functions or tenants. Run balsa shard sync.
        {{- end }}
        - alert: BalsaFrequentElections
          expr: delta(balsa_raft_term{{ $nodes }}[15m]) > 3
          labels: { severity: warning }
          annotations:
            summary: Elections are frequent. Check the network, fsync times and CPU.
        - alert: BalsaSlowDisk
          expr: histogram_quantile(0.99, rate(balsa_log_fsync_seconds_bucket{{ $nodes }}[5m])) > 0.1
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: Log fsyncs are slow. Use a faster disk.
        - alert: BalsaOverloaded
          expr: histogram_quantile(0.99, rate(balsa_loop_delay_seconds_bucket{{ $nodes }}[5m])) > 0.025
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: The event loop is delayed. balsa_loop_stall_seconds_total has the cause.
        - alert: BalsaNearMaxmemory
          expr: sum without (db) (balsa_data_bytes{{ $nodes }}) / (balsa_maxmemory_bytes{{ $nodes }} > 0) > 0.9
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: The data are near maxmemory. Raise it, unless eviction is intended.
        - alert: BalsaConnectionLimit
          expr: increase(balsa_connections_rejected_total{{ $nodes }}[5m]) > 0
          labels: { severity: warning }
          annotations:
            summary: Connections are refused. Raise maxclients, or find the leak.
        - alert: BalsaServerBug
          expr: increase(balsa_command_defects_total{{ $nodes }}[1h]) > 0
          labels: { severity: warning }
          annotations:
            summary: A command failed because of a bug. Report it, with the server log.
{{- end }}
