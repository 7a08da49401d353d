# A small image of Holdfast. From the root of the sources:
#
#   docker build -f utils/Dockerfile -t holdfast .
FROM debian:12-slim AS build
WORKDIR /holdfast
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY deps deps
RUN apt-get update && apt-get install -y --no-install-recommends busybox ca-certificates
RUN deps/toolchain.sh .toolchain && deps/install.sh tuned
COPY Makefile LICENSE ./
COPY utils utils
COPY src src
COPY tests/bench/train tests/bench/
COPY tests/integration tests/integration
RUN make TUNED=yes && utils/image-files build/tuned/holdfast /image

FROM scratch
COPY --from=build /image /
# OpenShift runs it as any user of group 0.
COPY --from=build --chown=999:0 /image/data /data
USER 999:999
VOLUME /data
# A container's port looks like another machine to its clients. With protected-mode, which is on, they are
# refused until HOLDFAST_REQUIREPASS sets a password.
ENV HOLDFAST_BIND=0.0.0.0
STOPSIGNAL SIGTERM
# The leaders of all partitions answer.
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=12 \
  CMD ["holdfast", "--ping", "--ready", "--pid", "1"]
ENTRYPOINT ["entrypoint"]
