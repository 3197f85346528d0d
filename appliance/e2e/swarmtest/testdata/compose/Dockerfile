FROM busybox
RUN mkdir /www && echo built > /www/index.html
# It fails unless db is healthy before it starts.
CMD wget -qO- db >> /www/index.html && exec httpd -f -h /www
