# Tests of alerts.yml and owed.yml: promtool test rules monitoring/alerts.test.yml

rule_files: [alerts.yml, owed.yml]
evaluation_interval: 1m

tests:
  - name: a name whose leader is gone for a minute
    interval: 15s
    input_series:
      - {series: 'simba_leader{job="shop", instance="a", name="report"}', values: '1x40 0x60'}
      - {series: 'simba_leader{job="shop", instance="b", name="report"}', values: '0x100'}
      # Another one hands over between two scrapes.
      - {series: 'simba_leader{job="shop", instance="a", name="cache"}', values: '1x40 0x60'}
      - {series: 'simba_leader{job="shop", instance="b", name="cache"}', values: '0x40 1x60'}
    alert_rule_test:
      - {eval_time: 10m, alertname: SimbaNoLeader}
      - eval_time: 13m
        alertname: SimbaNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: report}
            exp_annotations:
              summary: "report has no leader"
              description: "Its processes are running, but none is the leader. Run `simba who report`, and `simba doctor` if no session is live."
      - {eval_time: 13m, alertname: SimbaTwoLeaders}

  - name: all processes of a name are down
    interval: 15s
    input_series:
      - {series: 'simba_leader{job="shop", instance="a", name="report"}', values: '1x40 stale'}
      - {series: 'simba_partitions{job="shop", instance="a", name="billing"}', values: '64x400'}
    alert_rule_test:
      - {eval_time: 12m, alertname: SimbaNoCandidate}
      - eval_time: 20m
        alertname: SimbaNoCandidate
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: report}
            exp_annotations:
              summary: "No process competes for report any more"
              description: "Its processes are down, or cannot be scraped. If you removed them deliberately, this alert resolves within an hour."
      - {eval_time: 80m, alertname: SimbaNoCandidate}

  - name: a tenant leaves, and so does a second one, but only on one replica before both crash
    interval: 1m
    input_series:
      # With `simba.metrics()`.
      - {series: 'simba_leader{job="shop", instance="a", name="invoices.acme"}', values: '1x10 stale'}
      - {series: 'simba_leader{job="shop", instance="b", name="invoices.acme"}', values: '0x10 1 stale'}
      - {series: 'simba_job_removed{job="shop", instance="a", name="invoices.acme"}', values: '_x11 1x9 stale'}
      - {series: 'simba_job_removed{job="shop", instance="b", name="invoices.acme"}', values: '_x12 1x9 stale'}
      # With the `metrics` crate.
      - {series: 'simba_leader{job="stock", instance="c", name="invoices.acme"}', values: '1x10 NaN+0x90'}
      - {series: 'simba_job_removed{job="stock", instance="c", name="invoices.acme"}', values: '_x11 1x9 NaN+0x80'}
      - {series: 'simba_run_duration_seconds_count{job="stock", instance="c", name="invoices.acme", outcome="failed"}', values: '0x5 1x95'}
      - {series: 'simba_leader{job="mail", instance="d", name="invoices.globex"}', values: '1x10 stale'}
      - {series: 'simba_leader{job="mail", instance="e", name="invoices.globex"}', values: '0x10 1x19 stale'}
      - {series: 'simba_job_removed{job="mail", instance="d", name="invoices.globex"}', values: '_x11 1x9 stale'}
    alert_rule_test:
      - {eval_time: 14m, alertname: SimbaNoLeader}
      - {eval_time: 14m, alertname: SimbaRunsFail}
      - {eval_time: 25m, alertname: SimbaNoCandidate}
      - eval_time: 70m
        alertname: SimbaNoCandidate
        exp_alerts:
          - exp_labels: {severity: critical, job: mail, name: invoices.globex}
            exp_annotations:
              summary: "No process competes for invoices.globex any more"
              description: "Its processes are down, or cannot be scraped. If you removed them deliberately, this alert resolves within an hour."
      - {eval_time: 99m, alertname: SimbaNoCandidate}

  - name: the holder of a semaphore changes its slot, later stands by, and then stops
    interval: 15s
    input_series:
      - {series: 'simba_leader{job="shop", instance="a", name="crawler.s:0"}', values: '1x20 stale'}
      - {series: 'simba_leader{job="shop", instance="a", name="crawler.s:1"}', values: '0x20 1x60 0x20 stale'}
      - {series: 'simba_permits_held{job="shop", instance="a", name="crawler"}', values: '1x81 0x20 stale'}
    alert_rule_test:
      - {eval_time: 4m, alertname: SimbaNoLeader}
      - {eval_time: 18m, alertname: SimbaNoCandidate}
      - eval_time: 24m
        alertname: SimbaNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: crawler}
            exp_annotations:
              summary: "crawler has no leader"
              description: "Its processes are running, but none is the leader. Run `simba who crawler`, and `simba doctor` if no session is live."
      - eval_time: 35m
        alertname: SimbaNoCandidate
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: crawler}
            exp_annotations:
              summary: "No process competes for crawler any more"
              description: "Its processes are down, or cannot be scraped. If you removed them deliberately, this alert resolves within an hour."

  - name: two leaders on two stores
    interval: 15s
    input_series:
      - {series: 'simba_leader{job="shop", instance="a", name="report"}', values: '1x40'}
      - {series: 'simba_leader{job="shop", instance="b", name="report"}', values: '1x40'}
      - {series: 'simba_leader{job="shop", instance="stopped", name="report"}', values: 'NaN+0x40'}
      - {series: 'simba_leader{job="stock", instance="c", name="report"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: SimbaTwoLeaders
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: report}
            exp_annotations:
              summary: "2 processes lead report"
              description: "They use different stores or namespaces. Compare `simba config show` on their hosts."

  - name: a session is suspended, then cannot be opened
    interval: 15s
    input_series:
      - {series: 'simba_session_state{job="shop", instance="a", state="live"}', values: '1x20 0x60'}
      - {series: 'simba_session_state{job="shop", instance="a", state="suspended"}', values: '0x20 1 0x60'}
      - {series: 'simba_session_state{job="shop", instance="a", state="opening"}', values: '0x21 1x60'}
      - {series: 'simba_session_state{job="shop", instance="a", state="closed"}', values: '0x80'}
      # One that was closed in order has no session to renew.
      - {series: 'simba_session_state{job="shop", instance="b", state="closed"}', values: '1x80'}
      - {series: 'simba_session_state{job="shop", instance="b", state="opening"}', values: '0x80'}
    alert_rule_test:
      - {eval_time: 5m, alertname: SimbaNoSession}
      - eval_time: 8m
        alertname: SimbaNoSession
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a}
            exp_annotations:
              summary: "a cannot renew its session"
              description: "It has lost its leases, or will soon. Check its log, and run `simba doctor` on its host."

  - name: terms lost again and again
    interval: 1m
    input_series:
      # Three losses within an hour.
      - {series: 'simba_terms_ended_total{job="shop", instance="a", kind="election", reason="deadline_passed"}', values: '0x10 1x15 2x15 3x60'}
      # One loss of fifty leases, and a node that releases locks all the time.
      - {series: 'simba_terms_ended_total{job="shop", instance="b", kind="election", reason="deadline_passed"}', values: '0x10 50x90'}
      - {series: 'simba_terms_ended_total{job="shop", instance="c", kind="lock", reason="stopped"}', values: '0+100x100'}
    alert_rule_test:
      - {eval_time: 30m, alertname: SimbaTermsLostAgain}
      - eval_time: 50m
        alertname: SimbaTermsLostAgain
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a}
            exp_annotations:
              summary: "a loses its leases repeatedly"
              description: "Its log gives the cause and a remedy for each loss: search for `lost the lease` or `lost a lease`."

  - name: slow renewals
    interval: 1m
    input_series:
      - {series: 'simba_renewal_duration_seconds_bucket{job="shop", instance="a", outcome="succeeded", le="1"}', values: '0+2x40'}
      - {series: 'simba_renewal_duration_seconds_bucket{job="shop", instance="a", outcome="succeeded", le="2.5"}', values: '0+12x40'}
      - {series: 'simba_renewal_duration_seconds_bucket{job="shop", instance="a", outcome="succeeded", le="+Inf"}', values: '0+12x40'}
      - {series: 'simba_renewal_duration_seconds_bucket{job="shop", instance="b", outcome="succeeded", le="1"}', values: '0+12x40'}
      - {series: 'simba_renewal_duration_seconds_bucket{job="shop", instance="b", outcome="succeeded", le="+Inf"}', values: '0+12x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: SimbaSlowRenewals
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, instance: a}
            exp_annotations:
              summary: "a renews its session slowly"
              description: "One renewal in ten takes 2.32s or longer. Run `simba doctor` on its host."

  - name: a job that has not succeeded
    interval: 1m
    input_series:
      # It is due after half an hour, its leader changes, and it is paused at the end.
      - {series: 'simba_run_overdue_seconds{job="shop", instance="a", name="nightly"}', values: '0x30 60+60x25 0x100'}
      - {series: 'simba_run_overdue_seconds{job="shop", instance="b", name="nightly"}', values: '0x58 1740+60x40 0x50'}
      - {series: 'simba_job_state{job="shop", instance="b", name="nightly", state="paused"}', values: '0x99 1x50'}
      # This one takes two hours, as it always does.
      - {series: 'simba_store_job_overdue_seconds{job="shop", instance="serve", name="backup"}', values: '0+60x120'}
      - {series: 'simba_store_job_state{job="shop", instance="serve", name="backup", state="running"}', values: '1x120'}
      # And this one may start three hours late.
      - {series: 'simba_store_job_overdue_seconds{job="shop", instance="serve", name="export"}', values: '0+60x120'}
      - {series: 'simba_store_job_state{job="shop", instance="serve", name="export", state="waiting"}', values: '1x120'}
    alert_rule_test:
      - {eval_time: 80m, alertname: SimbaRunOverdue}
      - eval_time: 95m
        alertname: SimbaRunOverdue
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: nightly}
            exp_annotations:
              summary: "nightly has been due for an hour, and has not succeeded"
              description: "Its runs fail, hang or were missed. Run `simba history nightly`."
      - {eval_time: 100m, alertname: SimbaRunOverdue}

  - name: a job that fails
    interval: 1m
    input_series:
      # A node of an older version.
      - {series: 'simba_leader{job="shop", instance="a", name="nightly"}', values: '1x300'}
      - {series: 'simba_run_duration_seconds_count{job="shop", instance="a", name="nightly", outcome="failed"}', values: '0x90 1x200'}
      # The process that was interrupted is gone.
      - {series: 'simba_job_last_failure_timestamp_seconds{job="shop", instance="b", name="report"}', values: '0x90 5400x200'}
      - {series: 'simba_store_job_last_failure_timestamp_seconds{job="shop", instance="serve", name="sync"}', values: '0x90 5400x200'}
      - {series: 'simba_store_job_state{job="shop", instance="serve", name="sync", state="paused"}', values: '0x95 1x200'}
    alert_rule_test:
      - {eval_time: 80m, alertname: SimbaRunsFail}
      - eval_time: 100m
        alertname: SimbaRunsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, name: nightly}
            exp_annotations:
              summary: "Runs of nightly are failing"
              description: "In the last hour a run failed, timed out or was interrupted. Run `simba history nightly`."
          - exp_labels: {severity: warning, job: shop, name: report}
            exp_annotations:
              summary: "Runs of report are failing"
              description: "In the last hour a run failed, timed out or was interrupted. Run `simba history report`."
      - {eval_time: 160m, alertname: SimbaRunsFail}

  - name: a job outlasts its period for a while
    interval: 1m
    input_series:
      - {series: 'simba_job_state{job="shop", instance="a", name="sync", state="overrunning"}', values: '0x10 1x20 0x10'}
    alert_rule_test:
      - {eval_time: 14m, alertname: SimbaJobOverruns}
      - eval_time: 20m
        alertname: SimbaJobOverruns
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, name: sync}
            exp_annotations:
              summary: "sync takes longer than the time between its runs"
              description: "It misses runs or falls behind. Run `simba history sync`, then speed it up or schedule it less often."
      - {eval_time: 35m, alertname: SimbaJobOverruns}

  - name: a job loses its last host, and is retired
    interval: 1m
    input_series:
      - {series: 'simba_leader{job="shop", instance="a", name="nightly"}', values: '1x10 stale'}
      - {series: 'simba_store_job_state{job="shop", instance="serve", name="nightly", state="no_leader"}', values: '0x10 1x20 stale'}
    alert_rule_test:
      - {eval_time: 14m, alertname: SimbaJobWithoutHost}
      - eval_time: 20m
        alertname: SimbaJobWithoutHost
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: nightly}
            exp_annotations:
              summary: "No host runs nightly"
              description: "Start its service. If the job is obsolete, run `simba retire nightly`."
      - {eval_time: 35m, alertname: SimbaJobWithoutHost}
      - {eval_time: 35m, alertname: SimbaNoCandidate}

  - name: simba serve loses the store, then exits
    interval: 1m
    input_series:
      - {series: 'simba_store_up{job="shop", instance="serve"}', values: '1x10 0x10 1x10 stale'}
    alert_rule_test:
      - {eval_time: 15m, alertname: SimbaStoreNotWatched, exp_alerts: &unwatched [{
          exp_labels: {severity: critical, job: shop},
          exp_annotations: {
            summary: "`simba serve` is down, or cannot read the store",
            description: "Until it recovers, the alerts for jobs and groups are out of date. Run `simba doctor` on its host."}}]}
      - {eval_time: 25m, alertname: SimbaStoreNotWatched}
      - {eval_time: 40m, alertname: SimbaStoreNotWatched, exp_alerts: *unwatched}

  - name: partitions without an owner
    interval: 1m
    input_series:
      - {series: 'simba_partitions{job="shop", instance="a", name="billing"}', values: '64x30'}
      - {series: 'simba_partitions{job="shop", instance="b", name="billing"}', values: '64x30'}
      - {series: 'simba_partitions_owned{job="shop", instance="a", name="billing"}', values: '32x30'}
      - {series: 'simba_partitions_owned{job="shop", instance="b", name="billing"}', values: '32x10 31x20'}
      # The last member of this one has died.
      - {series: 'simba_store_group_partitions{job="shop", instance="serve", name="mail"}', values: '4x30'}
      - {series: 'simba_store_group_partitions_owned{job="shop", instance="serve", name="mail"}', values: '4x10 0x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: SimbaPartitionsWithoutOwner}
      - eval_time: 20m
        alertname: SimbaPartitionsWithoutOwner
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, name: billing}
            exp_annotations:
              summary: "Some partitions of billing have no owner"
              description: "Run `simba groups billing`, and look for `the group member cannot continue` in the logs."
          - exp_labels: {severity: critical, job: shop, name: mail}
            exp_annotations:
              summary: "Some partitions of mail have no owner"
              description: "Run `simba groups mail`, and look for `the group member cannot continue` in the logs."

  - name: payroll owes a run until it is repaired
    interval: 1m
    input_series:
      - {series: 'simba_store_job_owed_times{job="shop", instance="serve", name="payroll"}', values: '1x90 0x30'}
      - {series: 'simba_job_owed_times{job="shop", instance="standby", name="payroll"}', values: '0x120'}
      - {series: 'simba_store_job_owed_times{job="shop", instance="serve", name="poller"}', values: '9x120'}
    alert_rule_test:
      - {eval_time: 50m, alertname: SimbaRunsOwed}
      - eval_time: 70m
        alertname: SimbaRunsOwed
        exp_alerts:
          - exp_labels: {severity: warning, job: shop, name: payroll}
            exp_annotations:
              summary: "payroll owes runs that will not start by themselves"
              description: "Run `simba history payroll --owed`, then repair or mark each run."
      - {eval_time: 95m, alertname: SimbaRunsOwed}
