FROM standin
ARG FLAVOUR
ENV FLAVOUR=$FLAVOUR
COPY app.conf /etc/app/
COPY --chown=1000:1000 app.conf /var/lib/app/
VOLUME /var/lib/app
WORKDIR /srv
