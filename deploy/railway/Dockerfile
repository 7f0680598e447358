# deploy/docker/Dockerfile without the instruction that declares /data, which Railway rejects.
# Attach one of its volumes there.
FROM node:26-slim AS build
WORKDIR /src
COPY package.json package-lock.json ./
COPY deploy/deno deploy/deno
COPY deploy/exec deploy/exec
RUN npm ci --ignore-scripts --no-audit --no-fund && node node_modules/bun/install.js
COPY . .
# --build-arg COMPILE_FLAGS=--aot compiles ahead of time.
ARG COMPILE_FLAGS=""
RUN ./compile.sh --with bun $COMPILE_FLAGS

FROM debian:13-slim
COPY --from=build /src/dist/balsa /usr/local/bin/balsa
COPY deploy/docker/entrypoint.sh /usr/local/bin/docker-entrypoint.sh
RUN useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin balsa \
  && groupadd --system --gid 999 redis \
  && useradd --system --uid 999 --gid redis --shell /usr/sbin/nologin redis \
  && install -d -o balsa -g balsa -m 1777 /data \
  && install -m 666 /dev/null /run/balsa-volume \
  && for name in redis-server redis-cli valkey-server valkey-cli; do \
    ln -s balsa /usr/local/bin/$name; done
ENV BALSA_DATA=/data BALSA_HOST=*
WORKDIR /data
EXPOSE 6379 8080 16379
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["balsa", "healthcheck"]
# SIGTERM transfers leadership before the node stops.
STOPSIGNAL SIGTERM
# It drops root's rights: the node runs as the owner of the volume's data, or as balsa.
ENTRYPOINT ["docker-entrypoint.sh"]
