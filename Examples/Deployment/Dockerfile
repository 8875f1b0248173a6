# Build this in the root of the repository: docker build -f Examples/Deployment/Dockerfile -t dqlite .
# To use packages that are already built, add: --build-context packages=.build/packages
#
# Debian replaces the versions of its packages with security updates, so they are not pinned.
# hadolint global ignore=DL3008

FROM swift:6.3-bookworm AS build
WORKDIR /source
COPY . .
RUN scripts/package

FROM scratch AS packages
COPY --from=build /source/.build/packages /

FROM debian:bookworm-slim
ARG TARGETARCH
# The shell of "dqlite sql" loads libedit. A continuous backup in S3 needs the authorities. Errors point to the manual,
# which this image would omit.
RUN --mount=from=packages,target=/packages apt-get update \
    && apt-get install -y --no-install-recommends -o 'Dpkg::Options::=--path-include=/usr/share/doc/swift-dqlite*' \
        ca-certificates libedit2 /packages/swift-dqlite_*_"$TARGETARCH".deb \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 dqlite \
    && useradd --uid 10001 --gid 10001 --no-create-home --shell /usr/sbin/nologin dqlite \
    && install -d -o dqlite -g dqlite -m 700 /var/lib/dqlite /var/backups/dqlite
# Kubernetes can check only a numeric user for runAsNonRoot.
USER 10001:10001
ENV DQLITE_DATA=/var/lib/dqlite/data
VOLUME /var/lib/dqlite
EXPOSE 9001 8080
ENTRYPOINT ["dqlite"]
CMD ["node"]
