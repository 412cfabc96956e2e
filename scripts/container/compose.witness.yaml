# Makes hamok-3 of compose.yaml a witness: see docs/start/docker.md. Needs Compose 2.18 or later.
#
#     docker compose --file compose.yaml --file compose.witness.yaml up --detach --wait
services:
  hamok-3:
    command: ["--announce", "hamok-3:6379", "--raft-role", "witness"]
    # At least 100 MB plus twice the largest command or transaction.
    mem_limit: 256m
    networks:
      default:
        # A witness serves no data, so the name "hamok" must not resolve to it.
        aliases: !reset []
