FROM busybox
COPY . /db
VOLUME /var/lib/wal
CMD ["sh", "/db/serve.sh"]
