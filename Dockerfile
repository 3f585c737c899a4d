# The images of `make image`, without its label of the version, for those who build elsewhere, on a Mac for instance:
#   docker build -t holdfast/broker .
#   docker build -t holdfast/operator --target operator .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN make image PROGRAMS="holdfast-broker holdfast-operator" && for name in broker operator; do \
      mkdir target/$name && tar -xOf target/images/$name.tar --wildcards '*/layer.tar' | tar -xp -C target/$name || exit 1; \
    done

FROM scratch AS operator
COPY --from=build /source/target/operator /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/holdfast-operator"]

FROM scratch AS broker
COPY --from=build /source/target/broker /
USER 65532:65532
EXPOSE 5672 15672 15692
VOLUME /var/lib/holdfast
ENTRYPOINT ["/usr/local/bin/holdfast-broker"]
CMD ["single"]
