# LocalStack, for localstack.sh. process.sh gives the same variables to LocalStack as a process.
services:
  localstack:
    # The last release that needs no account. Newer ones (2026.3 and later, and `latest`) end at once
    # without a LOCALSTACK_AUTH_TOKEN.
    image: ${LOCALSTACK_IMAGE:-localstack/localstack:4.14.0}
    ports:
      # On this machine alone. Not `localhost`: the AWS clients address buckets by path on an
      # address, and by a host name that may not resolve otherwise.
      - "127.0.0.1:${LOCALSTACK_PORT:-4566}:4566"
    environment:
      # Only the token that is set on purpose; without it the variable stays empty.
      LOCALSTACK_AUTH_TOKEN: ${LOCALSTACK_AUTH_TOKEN:-}
      SERVICES: apigateway,cloudformation,cloudwatch,dynamodb,events,iam,kinesis,lambda,logs,s3,scheduler,sns,sqs,ssm,sts
      # A function's container is kept for this long, so that a load does not start one per message.
      LAMBDA_KEEPALIVE_MS: "60000"
      # By default, an event source mapping rests for a second after each batch, and for up to 10 after an empty poll.
      LAMBDA_EVENT_SOURCE_MAPPING_POLL_INTERVAL_SEC: "0.1"
      LAMBDA_EVENT_SOURCE_MAPPING_MAX_BACKOFF_ON_EMPTY_POLL_SEC: "0.5"
    volumes:
      # LocalStack starts a container for each function.
      - "${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock"
    healthcheck:
      test: [CMD, curl, --fail, --silent, "http://127.0.0.1:4566/_localstack/health"]
      interval: 2s
      timeout: 5s
      retries: 60 # two minutes, for a slow machine
