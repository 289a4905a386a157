#!/usr/bin/env bash
# Tests of the AWS CLI.
set -euo pipefail

aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" --output text "$@"; }
fail() { echo "line ${BASH_LINENO[-2]}: $*" >&2; exit 1; }

# expect OUTPUT COMMAND... runs a command that must print OUTPUT. Spaces in OUTPUT stand for the tabs between columns.
expect() {
  local output
  output=$("${@:2}" | tr '\t' ' ')
  [ "$output" = "$1" ] || fail "printed '$output' instead of '$1'"
}

# expect_error CODE COMMAND... runs a command that must fail with an error of the service.
expect_error() {
  local output status=0
  output=$("${@:2}" 2>&1) || status=$?
  [[ $status = 254 && $output = *"($1)"* ]] || fail "exited with $status instead of reporting $1: $output"
}

counts() {
  aws sqs get-queue-attributes --queue-url "$url" --attribute-names All \
    --query 'Attributes.[ApproximateNumberOfMessages,ApproximateNumberOfMessagesNotVisible,ApproximateNumberOfMessagesDelayed]'
}

expect 000000000001 aws sts get-caller-identity --query Account
url=$(aws sqs create-queue --queue-name orders --attributes VisibilityTimeout=600 --tags team=shop --query QueueUrl)
expect "$url" aws sqs list-queues --queue-name-prefix ord --query QueueUrls
expect shop aws sqs list-queue-tags --queue-url "$url" --query Tags.team

# Typed and binary attributes.
aws sqs send-message --queue-url "$url" --message-body 你好 \
  --message-attributes '{"price": {"DataType": "Number", "StringValue": "12.5"}, "image": {"DataType": "Binary", "BinaryValue": "AP+A"}}'
message=$(aws sqs receive-message --queue-url "$url" --wait-time-seconds 20 --message-attribute-names All \
  --query 'Messages[0].[ReceiptHandle,Body,MessageAttributes.price.DataType,MessageAttributes.price.StringValue,MessageAttributes.image.BinaryValue]')
read -r handle contents <<< "$message"
expect '你好 Number 12.5 AP+A' echo "$contents"

# A delete after the visibility timeout has ended.
aws sqs change-message-visibility --queue-url "$url" --receipt-handle "$handle" --visibility-timeout 1
deadline=$((SECONDS + 60))
until [ "$(counts)" = $'1\t0\t0' ]; do
  ((SECONDS < deadline)) || fail "the message did not become visible"
done
aws sqs delete-message --queue-url "$url" --receipt-handle "$handle"
expect '0 0 0' counts

# Batches.
expect 'now later' aws sqs send-message-batch --queue-url "$url" --query 'Successful[].Id' \
  --entries Id=now,MessageBody=a Id=later,MessageBody=b,DelaySeconds=900
handle=$(aws sqs receive-message --queue-url "$url" --wait-time-seconds 20 --max-number-of-messages 10 --query 'Messages[].ReceiptHandle')
expect 'invalid ReceiptHandleIsInvalid' aws sqs delete-message-batch --queue-url "$url" --query 'Failed[].[Id,Code]' \
  --entries "Id=valid,ReceiptHandle='$handle'" Id=invalid,ReceiptHandle=none
expect '0 0 1' counts

expect_error QueueAlreadyExists aws sqs create-queue --queue-name orders --attributes VisibilityTimeout=5
aws sqs delete-queue --queue-url "$url"
expect_error AWS.SimpleQueueService.NonExistentQueue aws sqs get-queue-url --queue-name orders
