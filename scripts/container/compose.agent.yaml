# Adds an agent and an application to compose.yaml: see docs/start/agent.md. Replace the service `app` with your own.
#
#     docker compose --file compose.yaml --file compose.agent.yaml up --detach --wait
#
# They share a Unix socket, because a shared network namespace does not survive the restart of its owner.
services:
  agent:
    image: ${HAMOK_IMAGE:-localhost/hamok}
    user: redis
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 15s
    command: ["hamok", "agent", "--url", "redis://hamok-1,hamok-2,hamok-3", "--listen", "/data/agent.sock", "--shared"]
    healthcheck:
      test: ["CMD", "test", "-S", "/data/agent.sock"]
    volumes: ["agent:/data"]
  app:
    image: ${HAMOK_IMAGE:-localhost/hamok}
    depends_on:
      agent: {condition: service_healthy}
    entrypoint: ["bash", "-c"]
    command: ["REDISCLI_AUTH=$$(cat /run/secrets/password) exec redis-cli -s /run/hamok/agent.sock -r -1 -i 1 INCR n"]
    healthcheck: {disable: true}
    init: true
    restart: unless-stopped
    secrets: [password]
    volumes: ["agent:/run/hamok"]

volumes:
  agent:
