# A configuration of Prometheus for one store; docs/guides/monitoring.md explains it.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: simba
    static_configs:
      - targets: ["127.0.0.1:7462", "127.0.0.1:7463"]
