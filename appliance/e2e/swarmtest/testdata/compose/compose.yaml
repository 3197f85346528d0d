name: shop
services:
  db:
    image: busybox
    init: true
    command: sh -c 'sleep 1; echo stored > /data/index.html; exec httpd -f -h /data'
    volumes: [data:/data]
    networks: [back]
    healthcheck:
      test: wget -qO- 127.0.0.1
      interval: 500ms
      retries: 60
  web:
    build: .
    init: true
    ports: ["8080:80"]
    networks: [front, back]
    depends_on:
      db: {condition: service_healthy}
  visitor:
    image: busybox
    profiles: [tools]
    networks: [front]
networks:
  front:
  back: {internal: true}
volumes:
  data:
