# Builds the service in the current directory, and the samsa command. First add that to your module:
#   go get -tool github.com/samsalog/samsa/cmd/samsa
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
ENV CGO_ENABLED=0
# The tag embeds the time zones, which cron schedules may name.
RUN go build -tags timetzdata -o /shop . && go build -o /samsa github.com/samsalog/samsa/cmd/samsa

FROM scratch
# A backup in S3 needs the root certificates.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /shop /samsa /
ENTRYPOINT ["/shop"]
