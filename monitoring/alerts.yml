# Alert rules for Prometheus; see docs/guides/monitoring.md. Load this file with `rule_files`.
#
# Scrape the nodes of one store, and its `simba serve`, as one Prometheus job. If several environments share a job, add their label to
# each `by (job, ..)` and `on (job, ..)`.
#
# Through Rust's `metrics` crate, the gauges of a stopped election stay, as NaN. `>= 0` leaves those out.

groups:
  - name: simba
    rules:
      - alert: SimbaNoLeader
        # A semaphore counts as a whole, because it may have more slots than processes.
        expr: |
          max by (job, name) ({__name__=~"simba_leader|simba_permits_held", name!~".+[.]s:[0-9]+"}) == 0
          unless on (job, name) {__name__=~"simba_(store_)?job_state", state="paused"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} has no leader"
          description: "Its processes are running, but none is the leader. Run `simba who {{ $labels.name }}`, and `simba doctor` if no session is live."

      - alert: SimbaNoCandidate
        # Jobs and groups that `simba serve` knows have alerts of their own, which `simba pause` and `simba retire` resolve.
        # The last line is for a job that a running process has dropped or retired, while no other one had it.
        expr: |
          group by (job, name) (
            max_over_time(simba_leader{name!~".+[.]s:[0-9]+"}[1h]) >= 0
            or max_over_time(simba_partitions[1h]) >= 0
            or max_over_time(simba_permits_held[1h]) >= 0
          )
          unless on (job, name) {__name__=~"simba_leader|simba_partitions|simba_permits_held"} >= 0
          unless on (job, name) last_over_time({__name__=~"simba_store_job_state|simba_store_group_partitions"}[1h])
          unless on (job, name) last_over_time(simba_job_state{state="paused"}[1h]) == 1
          unless on (job, name) max_over_time((simba_job_removed == 1 unless on (job, name) simba_leader >= 0)[1h:1m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No process competes for {{ $labels.name }} any more"
          description: "Its processes are down, or cannot be scraped. If you removed them deliberately, this alert resolves within an hour."

      - alert: SimbaTwoLeaders
        expr: sum by (job, name) (simba_leader >= 0) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} processes lead {{ $labels.name }}"
          description: "They use different stores or namespaces. Compare `simba config show` on their hosts."

      - alert: SimbaNoSession
        expr: max by (job, instance) (simba_session_state{state=~"opening|suspended"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot renew its session"
          description: "It has lost its leases, or will soon. Check its log, and run `simba doctor` on its host."

      - alert: SimbaTermsLostAgain
        # A lost session ends all terms of a node at once. So this counts the times of loss, not the terms.
        expr: |
          count_over_time(
            (sum by (job, instance) (increase(simba_terms_ended_total{reason=~"deadline_passed|session_expired|taken_over"}[5m])) > 0)[1h:5m]
          ) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses its leases repeatedly"
          description: "Its log gives the cause and a remedy for each loss: search for `lost the lease` or `lost a lease`."

      - alert: SimbaSlowRenewals
        # By default a renewal may take 5 s before it counts as failed.
        expr: |
          histogram_quantile(0.9, sum by (job, instance, le) (rate(simba_renewal_duration_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} renews its session slowly"
          description: "One renewal in ten takes {{ $value | humanizeDuration }} or longer. Run `simba doctor` on its host."

      - alert: SimbaRunOverdue
        # The range bridges a failover. A run that takes no longer than usual has the state `running`.
        # One that may still start under its `overdue_after` has the state `waiting` or `ok`.
        expr: |
          max by (job, name) (max_over_time(simba_run_overdue_seconds[1m]) or simba_store_job_overdue_seconds) > 3600
          unless on (job, name) {__name__=~"simba_(store_)?job_state", state=~"paused|running|overrunning|waiting|ok"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} has been due for an hour, and has not succeeded"
          description: "Its runs fail, hang or were missed. Run `simba history {{ $labels.name }}`."

      - alert: SimbaRunsFail
        # The second line is for nodes of older versions.
        expr: |
          (
            time() - max by (job, name) ({__name__=~"simba_(store_)?job_last_failure_timestamp_seconds"}) < 3600
            or sum by (job, name) (increase(simba_run_duration_seconds_count{outcome!="succeeded"}[1h])) > 0 and on (job, name) simba_leader >= 0
          )
          unless on (job, name) {__name__=~"simba_(store_)?job_state", state="paused"} == 1
        labels: {severity: warning}
        annotations:
          summary: "Runs of {{ $labels.name }} are failing"
          description: "In the last hour a run failed, timed out or was interrupted. Run `simba history {{ $labels.name }}`."

      - alert: SimbaJobOverruns
        expr: max by (job, name) ({__name__=~"simba_(store_)?job_state", state="overrunning"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} takes longer than the time between its runs"
          description: "It misses runs or falls behind. Run `simba history {{ $labels.name }}`, then speed it up or schedule it less often."

      - alert: SimbaJobWithoutHost
        expr: max by (job, name) (simba_store_job_state{state="no_leader"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No host runs {{ $labels.name }}"
          description: "Start its service. If the job is obsolete, run `simba retire {{ $labels.name }}`."

      - alert: SimbaPartitionsWithoutOwner
        expr: |
          max by (job, name) (simba_store_group_partitions) > max by (job, name) (simba_store_group_partitions_owned)
          or max by (job, name) (simba_partitions) > sum by (job, name) (simba_partitions_owned >= 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Some partitions of {{ $labels.name }} have no owner"
          description: "Run `simba groups {{ $labels.name }}`, and look for `the group member cannot continue` in the logs."

      - alert: SimbaStoreNotWatched
        expr: |
          max by (job) (simba_store_up) == 0
          or group by (job) (last_over_time(simba_store_up[1h])) unless group by (job) (simba_store_up)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "`simba serve` is down, or cannot read the store"
          description: "Until it recovers, the alerts for jobs and groups are out of date. Run `simba doctor` on its host."
