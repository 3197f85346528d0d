x-app: &app
  build: .
  environment: {DB_HOST: db}
  secrets: [password]
services:
  web:
    <<: *app
    command: [gunicorn, --bind, "0.0.0.0:8000", "web:app"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      labels: {skep.http.host: shop.lan, skep.http.port: "8000", skep.http.tls: "off"}
  worker:
    <<: *app
    init: true
    command: [python3, worker.py]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    <<: *app
    command: [python3, migrate.py]
    depends_on: [db]
  db:
    image: localhost:1/postgres
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["pg:/var/lib/postgresql/data"]
volumes: {pg: {}}
secrets: {password: {file: password}}
