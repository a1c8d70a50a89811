# Two nodes share the jobs of jobs.toml through PostgreSQL. The web UI is at http://localhost:7462, with the password below.
# Validated with `docker compose config`, and not run in Docker. The passwords suit only a trial.
name: simba

x-simba: &simba
  build:
    context: ../..
    dockerfile: examples/compose/Dockerfile
  environment:
    SIMBA_URL: postgres://app:example-password@db/app
    SIMBA_LISTEN__PASSWORD: example-password
  depends_on:
    db:
      condition: service_healthy
  init: true
  restart: unless-stopped

services:
  db:
    image: postgres:19
    environment:
      POSTGRES_USER: app
      POSTGRES_PASSWORD: example-password
    volumes:
      - data:/var/lib/postgresql
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=app]
      interval: 2s
      retries: 30
    restart: unless-stopped

  node-1: &node
    <<: *simba
    hostname: node-1
    command: [simba, cron, /etc/simba-jobs.toml]
    # Longer than --grace, a lease duration and a hook timeout together. By default, Compose kills a running job after 10 s.
    stop_grace_period: 150s
    healthcheck:
      test: [CMD, simba, health]

  node-2:
    <<: *node
    hostname: node-2

  ui:
    <<: *simba
    command: [simba, serve, --listen, "0.0.0.0:7462"]
    ports:
      - "127.0.0.1:7462:7462"

volumes:
  data:
