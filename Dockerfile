# Any image with Node.js 26 or later, npm and glibc. See docs/guides/containers.md.
ARG BASE_IMAGE=node:26-slim

FROM ${BASE_IMAGE} AS build
WORKDIR /source
COPY package.json package-lock.json .npmrc ./
RUN npm install --ignore-scripts --include=dev
COPY . .
# The context has no git history to derive the version from.
ARG FUTURESTORE_VERSION=
RUN npm run build && npm prune --ignore-scripts --omit=dev && \
    mkdir /program && mv package.json LICENSE dist node_modules proto puppet /program && chmod -R a+rX /program

FROM ${BASE_IMAGE}
COPY --from=build /program /usr/local/lib/futurestore
# A new volume gets the owner of the directory that it is mounted on.
RUN ln -s /usr/local/lib/futurestore/dist/cli/futurestore.js /usr/local/bin/futurestore && \
    mkdir -p /etc/futurestore /var/lib/futurestore && chown 7421:7421 /etc/futurestore /var/lib/futurestore
# These save a server's memory.
ENV MALLOC_MMAP_THRESHOLD_=20480 MALLOC_TOP_PAD_=0 NODE_OPTIONS=--max-semi-space-size=8
USER 7421:7421
WORKDIR /etc/futurestore
ENTRYPOINT ["futurestore"]
CMD ["--help"]
