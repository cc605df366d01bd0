# torcd and torc on Debian 12. From the root of the tree:
#
#   make docker-build        (which runs: docker build -f deploy/Dockerfile -t torc .)
#   docker run -p 127.0.0.1:7400:7400 -v torc:/var/lib/torc -e TORC_PASSWORD=... torc
#
# deploy/compose.yaml (make docker-run) starts three of them as a cluster, and needs openssl in the image.
FROM debian:12 AS build
COPY tools/deps /src/tools/deps
RUN /src/tools/deps package
COPY . /src
WORKDIR /src
RUN make package

# What the package installs, where it does; only the account's number is settled, as volumes keep it. libcurl is for backups in S3.
# The image's settings file holds no password, and must be readable under any --user.
# The slim image tells dpkg to leave out /usr/share/doc, hence --path-include.
FROM debian:12-slim
COPY --from=build /src/build/release/package/torc_*.deb /tmp/
RUN useradd --system --uid 999 --home-dir /var/lib/torc --create-home --shell /usr/sbin/nologin torc \
    && apt-get -q update \
    && DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends install systemd-standalone-sysusers \
        ca-certificates libcurl4 openssl /tmp/torc_*.deb -o 'DPkg::Options::=--path-include=/usr/share/doc/torc/licenses*' \
    && chmod 644 /etc/torc/torc.conf \
    && rm -rf /var/lib/apt/lists/* /tmp/torc_*.deb
USER torc
WORKDIR /var/lib/torc
VOLUME /var/lib/torc
# 7400 for clients; 7401, TCP and UDP, for the other nodes; 7402 for probes (/livez, /readyz, /healthz). Without TORC_PASSWORD
# no client from outside is served, without TORC_CLUSTER_SECRET no other node.
EXPOSE 7400 7401/tcp 7401/udp 7402
# They count before the settings file.
ENV TORC_DATA_DIR=/var/lib/torc/data TORC_ADDRESS=* TORC_HTTP_ADDRESS=*
# Whatever clients need, a certificate or a password: /livez is for everybody.
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["bash", "-c", \
    "exec 3<>/dev/tcp/127.0.0.1/${TORC_HTTP_PORT:-7402} && printf 'GET /livez HTTP/1.0\\r\\n\\r\\n' >&3 && read -r _ code _ <&3 && test \"$code\" = 200"]
# SIGTERM hands leaderships over, finishes and syncs.
STOPSIGNAL SIGTERM
ENTRYPOINT ["torcd", "--config", "/etc/torc/torc.conf"]
