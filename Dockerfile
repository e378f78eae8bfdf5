# The server and the program hapax on an empty base. `docker build -t hapax .` compiles them here;
# `make image` replaces the build stage by local static binaries, so no registry
# is needed. `--target payments` is the API of examples/httpapi.

FROM golang:1.26 AS modules
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download

FROM modules AS build-payments
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /payments ./examples/httpapi

FROM scratch AS payments
COPY --from=build-payments /payments /payments
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/payments"]

FROM modules AS build
COPY . .
ARG VERSION
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w ${VERSION:+-X main.version=$VERSION}" -o /hapax-server ./cmd/server \
 && CGO_ENABLED=0 go build -trimpath -ldflags "-s -w ${VERSION:+-X main.version=$VERSION}" -o /hapax ./cmd/hapax \
 && mkdir /data

FROM scratch
COPY --from=build /hapax-server /hapax-server
COPY --from=build /hapax /usr/local/bin/hapax
COPY --from=build --chown=65532:65532 /data /data
# A new volume takes its owner from here, so that hapax-server backup can write to it.
COPY --from=build --chown=65532:65532 /data /backup

# Inside a container only what is published reaches the server, so it listens on
# every address and protected mode is off, as in the official Redis image. Set
# HAPAX_REQUIREPASS before publishing the port beyond this machine. The demo's files
# go to /data, because there is no /tmp.
ENV HAPAX_BIND="* -::*" \
    HAPAX_PROTECTED_MODE=no \
    TMPDIR=/data

USER 65532:65532
VOLUME /data
WORKDIR /data
EXPOSE 6379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s CMD ["/hapax-server", "--healthcheck"]
ENTRYPOINT ["/hapax-server"]
