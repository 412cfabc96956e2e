# Three Hamok nodes on one Docker host. docs/start/docker.md explains how to build the image and create the secrets.
#
# There is no depends_on between the nodes, because none of them is healthy before all have started.
name: hamok

x-node: &node
  image: ${HAMOK_IMAGE:-localhost/hamok}
  user: redis
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # A leader transfers leadership before it stops. shutdown-timeout limits that to 10 s.
  stop_grace_period: 15s
  secrets: [password, raft-secret]
  environment:
    HAMOK_DEFAULTS: |
      cluster hamok-1:6379,hamok-2:6379,hamok-3:6379
      http-bind * -::*
      requirepass-file /run/secrets/password
      raft-secret-file /run/secrets/raft-secret
  networks:
    default:
      # For applications: this name resolves to every running node.
      aliases: [hamok]

services:
  hamok-1:
    <<: *node
    command: ["--announce", "hamok-1:6379"]
    volumes: ["data-1:/data"]
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:9121:9121"]
  hamok-2:
    <<: *node
    command: ["--announce", "hamok-2:6379"]
    volumes: ["data-2:/data"]
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:9122:9121"]
  hamok-3:
    <<: *node
    command: ["--announce", "hamok-3:6379"]
    volumes: ["data-3:/data"]
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:9123:9121"]

volumes:
  data-1:
  data-2:
  data-3:

secrets:
  password:
    file: secrets/password
  raft-secret:
    file: secrets/raft-secret
