FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends etcd-server etcd-client curl \
 && rm -rf /var/lib/apt/lists/*
COPY --chmod=755 start /usr/local/bin/
USER etcd
CMD ["start"]
