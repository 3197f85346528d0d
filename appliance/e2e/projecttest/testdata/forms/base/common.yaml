services:
  common:
    image: web
    environment: [FROM_COMMON=1, KEPT=1]
    volumes: ["./common.conf:/etc/common.conf:ro"]
