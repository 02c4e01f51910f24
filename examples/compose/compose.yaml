# Three servers and an agent: run `docker compose up` in this directory. See docs/guides/containers.md.
name: futurestore

x-common: &common
  build: ../..
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-server: &server
  <<: *common
  depends_on:
    setup: { condition: service_completed_successfully }
  # A server that was removed from the cluster exits with 0, and must stay down.
  restart: on-failure
  # A server first moves its agents to the others.
  stop_grace_period: 60s
  ulimits: { nofile: 65536 }
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      - 'fetch(process.env.READY_URL).then((response) => process.exit(response.ok ? 0 : 1))'
    interval: 10s
    start_period: 60s

services:
  # Creates the cluster once, and gives each container only its own keys. It is root only to set the volumes' owner.
  setup:
    <<: *common
    user: '0:0'
    cap_add: [CHOWN, DAC_OVERRIDE]
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e admin.yaml ] || futurestore init . --host server-1 server-2 server-3
        [ -e agents/web1.yaml ] || futurestore cert web1 --dir .
        for server in server-1 server-2 server-3; do
          mkdir -p /mnt/$$server/ca
          cp ca/*.pem /mnt/$$server/ca
          cp -r policy.yaml $$server /mnt/$$server
        done
        cp agents/web1.* /mnt/web1
        chown -R 7421:7421 . /mnt/*
    volumes:
      - cluster:/etc/futurestore
      - config-1:/mnt/server-1
      - config-2:/mnt/server-2
      - config-3:/mnt/server-3
      - web1:/mnt/web1

  server-1:
    <<: *server
    command: server --config server-1/server.yaml --data-in /var/lib/futurestore
    environment: { READY_URL: 'http://127.0.0.1:7441/readyz' }
    volumes: ['config-1:/etc/futurestore', 'data-1:/var/lib/futurestore']

  server-2:
    <<: *server
    command: server --config server-2/server.yaml --data-in /var/lib/futurestore
    environment: { READY_URL: 'http://127.0.0.1:7442/readyz' }
    volumes: ['config-2:/etc/futurestore', 'data-2:/var/lib/futurestore']

  server-3:
    <<: *server
    command: server --config server-3/server.yaml --data-in /var/lib/futurestore
    environment: { READY_URL: 'http://127.0.0.1:7443/readyz' }
    volumes: ['config-3:/etc/futurestore', 'data-3:/var/lib/futurestore']

  agent:
    <<: *common
    command: watch nodes/web1/** --profile web1.yaml
    depends_on:
      server-1: { condition: service_healthy }
      server-2: { condition: service_healthy }
      server-3: { condition: service_healthy }
    restart: unless-stopped
    volumes: ['web1:/etc/futurestore:ro']

  # Not started by `up`. For example: docker compose run --rm admin status
  admin:
    <<: *common
    profiles: [admin]
    environment: { FUTURESTORE_PROFILE: admin.yaml }
    volumes: ['cluster:/etc/futurestore']

volumes:
  cluster:
  config-1:
  config-2:
  config-3:
  data-1:
  data-2:
  data-3:
  web1:
