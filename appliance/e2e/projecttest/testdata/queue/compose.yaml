# A built image, a job, and volumes that are named, shared, anonymous or the image's.
x-app: &app
  build: {context: app, args: {FLAVOUR: plain}}
  restart: unless-stopped
  volumes: ["files:/files"]
services:
  migrate:
    image: tools
    entrypoint: [migrate]
    command: up --all
    volumes: ["files:/files"]
  api:
    <<: *app
    hostname: api-host
    command: serve
    user: "1000:1000"
    group_add: ["44"]
    environment: {WATCH: /var/lib/app /etc/app}
    secrets: [token]
    configs: [{source: banner, target: /etc/banner}]
    links: ["broker:redis"]
    ports: ["9000:9000"]
    depends_on:
      migrate: {condition: service_completed_successfully}
  worker:
    image: worker
    restart: unless-stopped
    scale: 2
    init: true
    read_only: true
    tmpfs: ["/scratch:mode=1777"]
    cap_drop: [ALL]
    cap_add: [CHOWN]
    security_opt: ["no-new-privileges:true"]
    environment: {WATCH: /etc/passwd}
    volumes: ["files:/files:ro"]
  broker:
    image: redis:7
    restart: unless-stopped
    user: redis
    command: --requirepass "a b" --appendonly yes
    healthcheck: {test: redis-cli ping | grep PONG, interval: 1s}
    volumes: ["broker:/data", "/spool"]
volumes:
  files:
  broker:
secrets:
  token: {file: settings/token.txt}
configs:
  banner: {content: "welcome, $$USER"}
