FROM rust:1.100-bookworm AS build
WORKDIR /simba
COPY . .
RUN cargo build --release --locked --package simba-cli --no-default-features --features sqlite,postgres

# The jobs run in this image, so add your programs to it.
FROM debian:trixie-slim
RUN useradd --create-home app
COPY --from=build /simba/target/release/simba /usr/local/bin/
COPY --chmod=644 examples/compose/jobs.toml /etc/simba-jobs.toml
USER app
