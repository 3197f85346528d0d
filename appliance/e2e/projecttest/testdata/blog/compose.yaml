# A site in the usual form: settings and data in the project's folder, and a database on a network of its own.
services:
  proxy:
    image: nginx:1.27
    restart: unless-stopped
    ports: ["8080:80", "127.0.0.1:8443:443"]
    volumes:
      - ./conf.d:/etc/nginx/conf.d
      - ./site:/srv/site:ro
      - ./uploads:/srv/uploads:ro
    networks: [front]
    depends_on: [app]
  app:
    image: registry.example/blog/app:${VERSION:-1}
    container_name: blog-app
    restart: always
    env_file: app.env
    environment:
      DATABASE_URL: postgres://blog:${DB_PASSWORD}@database/blog
    working_dir: /app
    volumes:
      - ./uploads:/app/uploads
      - ./state.db:/app/state.db
      - ./app.toml:/app/app.toml:ro
      - ~/.cache/blog:/cache
    extra_hosts: ["host.docker.internal:host-gateway", "mail:192.0.2.25"]
    networks: [front, back]
    depends_on:
      db: {condition: service_healthy}
  db:
    image: postgres:16
    restart: always
    shm_size: 128mb
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:?set it in .env}
      - NOT_SET
    healthcheck: {test: [CMD, pg_isready], interval: 1s}
    volumes:
      - ./data/db:/var/lib/postgresql/data
      - ./initdb.d:/docker-entrypoint-initdb.d
    networks:
      back: {aliases: [database]}
networks:
  front:
  back: {internal: true}
