# The alert rules of balsa init and of the Helm chart, which replaces the names of the two jobs.
groups:
  - name: balsa
    rules:
      - alert: BalsaNodeDown
        expr: up{job="balsa"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A node does not answer. Restart or replace it.
      - alert: BalsaNoNodes
        expr: absent(up{job="balsa"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No node is running. Start the nodes.
      - alert: BalsaCriticalProblem
        expr: max by (namespace, job) (balsa_health_problems{severity="critical",job="balsa"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has a critical problem. balsa status has the remedy.
      - alert: BalsaWarning
        expr: max by (namespace, job) (balsa_health_problems{severity="warning",job="balsa"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The cluster has a problem. balsa status has the remedy.
      - alert: BalsaProxyDown
        expr: up{job="balsa-proxy"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A proxy does not answer. Restart it.
      - alert: BalsaProxyCannotServe
        expr: balsa_proxy_serving_nodes{job="balsa-proxy"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No node serves a proxy. The proxy's /health has each node's reason.
      - alert: BalsaProxyWarning
        expr: balsa_proxy_problems{job="balsa-proxy"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A proxy may fail later, as in a failover. Its /health has the problem.
      - alert: BalsaShardDown
        expr: min by (namespace, job, shard) (balsa_shard_up{job="balsa"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A shard has no reachable leader, so its data are unavailable. Start its nodes.
      - alert: BalsaShardsDiffer
        expr: max by (namespace, job) (balsa_health_problem{code="shards_differ",job="balsa"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Shards have different users, functions or tenants. Run balsa shard sync.
      - alert: BalsaFrequentElections
        expr: delta(balsa_raft_term{job="balsa"}[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: Elections are frequent. Check the network, fsync times and CPU.
      - alert: BalsaSlowDisk
        expr: histogram_quantile(0.99, rate(balsa_log_fsync_seconds_bucket{job="balsa"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Log fsyncs are slow. Use a faster disk.
      - alert: BalsaOverloaded
        expr: histogram_quantile(0.99, rate(balsa_loop_delay_seconds_bucket{job="balsa"}[5m])) > 0.025
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The event loop is delayed. The dashboard and the log have the cause.
      - alert: BalsaNearMaxmemory
        expr: sum without (db) (balsa_data_bytes{job="balsa"}) / (balsa_maxmemory_bytes{job="balsa"} > 0) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The data are near maxmemory. Raise it, unless eviction is intended.
      - alert: BalsaConnectionLimit
        expr: increase(balsa_connections_rejected_total{job="balsa"}[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Connections are refused. Raise maxclients, or find the leak.
      - alert: BalsaServerBug
        expr: increase(balsa_command_defects_total{job="balsa"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A command failed because of a bug. Report it, with the server log.
