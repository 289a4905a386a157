provider "aws" {}

resource "aws_sns_topic" "orders" {
  name = "orders"
  tags = { team = "shop" }
}

resource "aws_sqs_queue" "subscriber" {
  for_each = toset(["MessageAttributes", "MessageBody"])
  name     = each.key
}

resource "aws_sns_topic_subscription" "filtered" {
  for_each             = aws_sqs_queue.subscriber
  topic_arn            = aws_sns_topic.orders.arn
  protocol             = "sqs"
  endpoint             = each.value.arn
  raw_message_delivery = each.key == "MessageBody"
  filter_policy_scope  = each.key
  filter_policy        = jsonencode({ event = ["paid"], total = [{ numeric = [">", 100] }] })
}
