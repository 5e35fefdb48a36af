FROM scratch
COPY kfake /kfake
