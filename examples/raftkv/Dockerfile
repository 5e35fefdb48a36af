FROM scratch
COPY bin/raftkv /usr/bin/raftkv
