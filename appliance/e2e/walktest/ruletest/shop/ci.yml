# The template of the file that CI gives to docker stack deploy.
x-task: &task
  image: <%.ImageOfCI%>
  init: true
  environment: {TASK: "{{.Task.ID}}"}
  volumes: ["<%.Shared%>:/walk:ro"]

services:
  worker:
    <<: *task
    command: [sh, /walk/task.sh, worker]

  web:
    <<: *task
    command: [sh, /walk/task.sh, web]
    secrets: [key, password]
    deploy:
      replicas: 3
      labels: {skep.http.host: web.test, skep.http.port: "8080", skep.http.tls: "off"}

secrets:
  key: {file: ./key}
  password: {file: ./password}
