# docker compose run --rm app
# docker compose exec kafka assay cluster kill leader:orders/0
# docker compose down
services:
  kafka:
    build: ../../..
    command: --advertise kafka --topic orders:3

  # Replace this service with your application. Here, assay itself produces and consumes.
  app:
    build: ../../..
    entrypoint: assay run --target kafka --bootstrap kafka:9092 --topic orders --time 5s
    healthcheck:
      disable: true
    depends_on:
      kafka:
        condition: service_healthy
