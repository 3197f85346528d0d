services:
  web:
    image: busybox
    command: [sh, -c, 'trap exit TERM; httpd; echo "$$GREETING $$(cat /run/secrets/key)"; echo "cache is cold" >&2; while sleep 1; do echo "GET /cart/$$((n+=1)) 200"; done']
    environment: {GREETING: "${GREETING}"}
    secrets: [key]
    networks: [front]
    ports: ["8080:80"]
    deploy:
      replicas: 3
      resources: {reservations: {cpus: "0.25", memory: 128M}}
  api:
    image: skep/hello
    networks: [front, back]
    configs: [{source: settings, target: /settings}]
    deploy:
      replicas: 2
      update_config: {delay: 1h}
      rollback_config: {parallelism: 0}
  db:
    image: skep/hello
    networks: [back]
networks:
  front:
  back: {internal: true}
secrets:
  key: {file: ./key.txt}
configs:
  settings: {file: ./key.txt}
