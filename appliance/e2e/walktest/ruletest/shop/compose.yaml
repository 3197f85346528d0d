# The template of the project that package model describes. Its data is a checkout: see checkout.go.
x-task: &task
  init: true
  environment: {TASK: "{{.Task.ID}}"}
  volumes: ["<%.Shared%>:/walk:ro"]

services:
  db:
    <<: *task
    image: <%.Registry%>/store:7
    pull_policy: missing
    command: [sh, /walk/task.sh, db]
    volumes: ["db:/data", "<%.Shared%>:/walk:ro"]

  cache:
    <<: *task
    image: <%.Registry%>/store:7
    command: [sh, /walk/task.sh, cache]
    volumes: ["cache:/data", "<%.Shared%>:/walk:ro"]

  migrate:
    <<: *task
    build: ./app
    image: <%.Registry%>/migrate
    command: [sh, /walk/task.sh, migrate]
    depends_on: [db]

  worker:
    <<: *task
    build: ./app
    image: <%.Registry%>/worker
    command: [sh, /walk/task.sh, worker]
    depends_on: {migrate: {condition: service_completed_successfully}}

  web:
    <<: *task
    build: ./app
    image: <%.Registry%>/web
    command: [sh, /walk/task.sh, web]
    secrets: [key, password]
    <%- if .Fuse%>
    environment: {TASK: "{{.Task.ID}}", FUSE: <%.Fuse%>}
    <%- end%>
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      replicas: 3
      labels: {skep.http.host: web.test, skep.http.port: "8080", skep.http.tls: "off"}
<%- if .Folders%>

  blog:
    <<: *task
    image: <%.Registry%>/store:7
    pull_policy: missing
    command: [sh, /walk/task.sh, blog]
    volumes: ["./theme:/theme", "./dist:/dist:ro", "<%.Shared%>:/walk:ro"]
    ports: ["9001:8080"]
<%- end%>

secrets:
  key: {file: ./key}
  password: {file: ./password}

volumes:
  db:
  cache:
