# Builds Hamok and starts three nodes without a password, like scripts/run. Use compose.yaml for data that matter.
#
#     docker compose --file scripts/container/compose.demo.yaml up
name: hamok-demo

x-node: &node
  image: localhost/hamok-demo
  pull_policy: never
  stop_grace_period: 15s
  environment:
    # Nodes with different addresses require a secret. It need not be private here, because the client port is open too.
    HAMOK_DEFAULTS: |
      cluster hamok-1:6379,hamok-2:6379,hamok-3:6379
      http-bind * -::*
      protected-mode no
      raft-secret only-for-the-demo-and-not-a-secret

services:
  hamok-1:
    <<: *node
    # Only one service builds the image, because concurrent builds of one name can collide.
    build: {context: ../.., dockerfile: scripts/container/Containerfile}
    pull_policy: build
    command: ["--announce", "hamok-1:6379"]
    volumes: ["data-1:/data"]
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:8001:9121"]
  hamok-2:
    <<: *node
    command: ["--announce", "hamok-2:6379"]
    volumes: ["data-2:/data"]
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:8002:9121"]
  hamok-3:
    <<: *node
    command: ["--announce", "hamok-3:6379"]
    volumes: ["data-3:/data"]
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:8003:9121"]

volumes:
  data-1:
  data-2:
  data-3:
