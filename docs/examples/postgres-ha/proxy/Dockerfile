FROM debian:trixie-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends haproxy curl \
 && rm -rf /var/lib/apt/lists/*
COPY --chmod=644 haproxy.cfg /etc/haproxy/
USER haproxy
CMD ["haproxy", "-W", "-f", "/etc/haproxy/haproxy.cfg"]
