# An example: replace the names by those of your jobs for which every run counts. It needs the metric set `all`.

groups:
  - name: simba-owed
    rules:
      - alert: SimbaRunsOwed
        expr: max by (job, name) ({__name__=~"simba_(store_)?job_owed_times", name=~"payroll|billing"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} owes runs that will not start by themselves"
          description: "Run `simba history {{ $labels.name }} --owed`, then repair or mark each run."
