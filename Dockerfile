# The toolchain is that of rust-toolchain.toml; a test compares the two.
FROM rust:1.95.0-slim-bookworm AS build
# The etcd client is generated from protobuf files; musl's compiler builds the libraries that are written in C.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        ca-certificates libprotobuf-dev make musl-tools protobuf-compiler \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /seedbed
# For `seedbed --version`: the hash and the time of the commit, as build/commit.sh prints them.
ARG SEEDBED_COMMIT
COPY Cargo.toml Cargo.lock rust-toolchain.toml ./
COPY .cargo .cargo
COPY src src
COPY crates crates
COPY build build
# Cargo reads the manifests of all packages. These are for tests, and not built here.
COPY tests/testbed/Cargo.toml tests/testbed/Cargo.toml
COPY tests/testbed/program/Cargo.toml tests/testbed/program/Cargo.toml
RUN build/release.sh /out

# The image of the delivery, which also has OpenSSH's client: docker build --target delivery
FROM debian:bookworm-slim AS delivery
RUN apt-get update \
    && apt-get install --yes --no-install-recommends openssh-client \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 65532 --home-dir /tmp seedbed
COPY --from=build /out/usr/local/bin/seedbed /usr/local/bin/seedbed
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/seedbed"]

# The static program and the public CAs.
FROM scratch
COPY --from=build /out/ /
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/usr/local/bin/seedbed"]
CMD ["operator"]
