FROM busybox
COPY . /app
CMD ["sh", "/app/serve.sh"]
