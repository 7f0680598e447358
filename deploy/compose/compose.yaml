# Three nodes on one machine, to try a cluster: BALSA_PASSWORD=… BALSA_CLUSTER_SECRET=… docker compose up
name: balsa

x-node: &node
  image: balsa
  # Service a builds it for all.
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  environment: &environment
    BALSA_PASSWORD: ${BALSA_PASSWORD:?choose a password}
    BALSA_CLUSTER_SECRET: ${BALSA_CLUSTER_SECRET:?choose a secret}
    BALSA_BOOTSTRAP_EXPECT: "3"
    BALSA_ALWAYS_MASTER: "true"
    # Sentinel and Cluster clients on this machine are given the published ports. For clients in
    # other containers, remove the ANNOUNCE variables.
    BALSA_REPLICA_ANNOUNCE_IP: 127.0.0.1
    BALSA_JOIN: a:16379,b:16379,c:16379

services:
  a:
    <<: *node
    build: { context: ../.., dockerfile: deploy/docker/Dockerfile }
    environment: { <<: *environment, BALSA_ADVERTISE: a, BALSA_REPLICA_ANNOUNCE_PORT: "6379" }
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8080:8080"]
    volumes: ["data-a:/data"]
  b:
    <<: *node
    environment: { <<: *environment, BALSA_ADVERTISE: b, BALSA_REPLICA_ANNOUNCE_PORT: "6380" }
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8081:8080"]
    volumes: ["data-b:/data"]
  c:
    <<: *node
    environment: { <<: *environment, BALSA_ADVERTISE: c, BALSA_REPLICA_ANNOUNCE_PORT: "6381" }
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8082:8080"]
    volumes: ["data-c:/data"]
  # Applications connect here, and notice no failover. Give them
  # depends_on: { proxy: { condition: service_healthy } }
  proxy:
    <<: *node
    command: proxy --nodes a,b,c --host 0.0.0.0 --http-port 8080 --drain 20
    # So it stops before the nodes.
    depends_on: [a, b, c]
    environment: {}
    healthcheck:
      test:
        - CMD
        - bash
        - -c
        - >-
            exec 3<>/dev/tcp/127.0.0.1/8080 &&
            printf 'GET /ready HTTP/1.1\r\nHost: localhost\r\n\r\n' >&3 &&
            read -r _ status _ <&3 && [ "$$status" = 200 ]
    ports: ["127.0.0.1:7379:6379", "127.0.0.1:9080:8080"]

# A name of one letter would be read as a drive of Windows.
volumes:
  data-a:
  data-b:
  data-c:
