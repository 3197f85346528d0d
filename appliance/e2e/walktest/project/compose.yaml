# The template of the project's Compose file. Its data is a checkout: see checkout.go.
x-app: &app
  build: ./app
  init: true
  restart: unless-stopped

services:
  db:
    build: ./db
    init: true
    restart: unless-stopped
    environment: {ENGINE: "${ENGINE}"}
    volumes: ["{{.DataVolume}}:/var/lib/db", "socket:/run/db", "{{.Reports}}:/walk:ro"]
    healthcheck: {test: [CMD, test, -p, /run/db/socket], interval: 10s, start_period: 1m, start_interval: 500ms}
    deploy:
      placement: {constraints: {{.Constraints "db"}}}
      {{- if .StartFirst}}
      update_config: {order: start-first}
      {{- end}}

  migrate:
    build: ./app
    init: true
    command: [sh, /app/migrate.sh]
    environment: {FAULT: "{{.FaultOf "migrate"}}"}
    volumes: ["socket:/run/db", "{{.Reports}}:/walk:ro"]
    depends_on: {db: {condition: service_healthy}}

  web:
    <<: *app
    environment: {SERVICE: web, GREETING: "${GREETING}", FAULT: "{{.FaultOf "web"}}"}
    volumes: ["./{{.ConfigFolder}}:/config:ro", "./{{.PublicFolder}}:/public"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      replicas: 2
      placement: {constraints: {{.Constraints "web"}}}
      labels: {skep.http.host: web.test, skep.http.port: "8080", skep.http.tls: "off"}
      {{- if eq (.FaultOf "web") "deaf" "hang"}}
      update_config: {monitor: 11s} # the shortest limit, in place of ten minutes
      {{- end}}

  api:
    <<: *app
    environment: {SERVICE: api, GREETING: "${GREETING}", FAULT: "{{.FaultOf "api"}}"}
    volumes: ["./{{.ConfigFolder}}:/config:ro"]
    deploy:
      placement: {constraints: {{.Constraints "api"}}}
      labels: {skep.http.host: api.test, skep.http.port: "8080", skep.http.tls: "off"}
      {{- if eq (.FaultOf "api") "deaf"}}
      update_config: {monitor: 11s} # the shortest limit, in place of ten minutes
      {{- end}}

  {{.FeedService}}:
    <<: *app
    environment: {SERVICE: feed, GREETING: "${GREETING}", METRICS: "{{not .MetricsOff}}"}
    volumes: ["./uploads:/uploads"]
    ports: ["9001:8080", "9002:9090"]

volumes:
  socket:
  {{.DataVolume}}:
    {{- if or .Option .Backups}}
    driver: skep
    driver_opts: {max_pause: 1{{.Option}}s{{if .Backups}}, backup: offsite{{end}}}
    {{- end}}
