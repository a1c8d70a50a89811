# The image of a release. `packaging/publish` unpacks the static binaries into a directory for each architecture.

FROM gcr.io/distroless/static-debian13:nonroot
ARG TARGETARCH
COPY $TARGETARCH/simba /usr/local/bin/simba
COPY $TARGETARCH/LICENSE-* $TARGETARCH/THIRD-PARTY-NOTICES /usr/share/doc/simba/
ENTRYPOINT ["/usr/local/bin/simba"]
