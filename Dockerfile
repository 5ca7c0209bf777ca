# Runs `make demo` and `make test` on a checkout that is mounted at /tideline (docs/start/install.md), and is the devcontainer.
# The image that runs nodes is another one: packaging/image.
# Debian 12, because the system that builds the downloads decides which glibc they need.
# amd64, because `make` fetches the compiler and the other tools that Debian 12 lacks only for that.
ARG BASE=debian:12
FROM --platform=linux/amd64 ${BASE}

COPY tools/setup /tmp/setup/tools/
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends make git ca-certificates \
    && /tmp/setup/tools/setup container \
    && apt-get clean \
    && rm -rf /tmp/setup /var/lib/apt/lists/*

# The checkout belongs to a user of the host.
RUN git config --system --add safe.directory /tideline
ENV LANG=C.UTF-8 CCACHE_DIR=/tideline/build/ccache
WORKDIR /tideline
CMD ["sh", "-c", "make demo && make test"]
