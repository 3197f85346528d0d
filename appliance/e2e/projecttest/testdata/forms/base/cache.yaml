services:
  cache:
    image: memcached
    container_name: cache.internal
    volumes: ["./cache:/cache"]
