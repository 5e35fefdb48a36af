FROM scratch
COPY defaults-server /usr/bin/
