# The ways in which several files make one project, and the forms of a command.
include: [base/cache.yaml]
services:
  web:
    extends: {file: base/common.yaml, service: common}
    entrypoint: bin/start
    command: ["--title", "{{ .Title }}", "$$HOME", ""]
    working_dir: /srv
    domainname: example.test
    hostname: web1
    tty: true
    environment:
      NUMBER: 010
      TRUTH: true
      FRACTION: 1.50
      DEFAULT: ${NOT_SET:-${ALSO_NOT_SET-fallback}}
      OVERRIDDEN: compose.yaml
  plain:
    image: tools
    entrypoint: []
    command: "sh -c 'echo $$1 # no comment' \"two words\""
    volumes:
      - {type: tmpfs, target: /run/fast, tmpfs: {size: 1m}}
      - {type: volume, source: kept, target: /kept, volume: {nocopy: true}}
  debug:
    image: tools
    profiles: [debug]
    network_mode: host
    hostname: own-name
  site.test:
    image: tools
    networks: [default, inner.net]
    depends_on: [plain]
  unused:
    image: tools
    profiles: [other]
networks:
  inner.net:
volumes:
  kept: {name: forms-kept}
