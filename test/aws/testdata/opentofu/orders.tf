# The test applies this file together with the configuration in the guide, which declares the provider.

variable "changed" {
  description = "Selects the second version of the configuration."
  default     = false
}

data "aws_caller_identity" "current" {}

locals {
  account    = data.aws_caller_identity.current.account_id
  orders_arn = "arn:aws:sqs:us-east-1:${local.account}:orders"
}

resource "aws_sqs_queue" "failed_orders" {
  name                      = "failed-orders"
  message_retention_seconds = 1209600
  sqs_managed_sse_enabled   = true
}

resource "aws_sqs_queue" "orders" {
  name                       = "orders"
  delay_seconds              = var.changed ? 0 : 90
  visibility_timeout_seconds = var.changed ? 0 : 60
  max_message_size           = 2048
  receive_wait_time_seconds  = 10
  kms_master_key_id          = "alias/aws/sqs"
  tags                       = var.changed ? { team = "billing", owner = "ana" } : { team = "shop", stage = "test" }

  redrive_policy = jsonencode({
    deadLetterTargetArn = aws_sqs_queue.failed_orders.arn
    maxReceiveCount     = var.changed ? 10 : 4
  })

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = "arn:aws:iam::${local.account}:root" }
      Action    = var.changed ? "sqs:*" : "sqs:SendMessage"
      Resource  = local.orders_arn
    }]
  })

  lifecycle {
    postcondition {
      condition     = self.arn == local.orders_arn
      error_message = "The queue's ARN does not have the region and the account of the caller."
    }
  }
}

resource "aws_sqs_queue_redrive_allow_policy" "failed_orders" {
  queue_url = aws_sqs_queue.failed_orders.id
  redrive_allow_policy = (var.changed
    ? jsonencode({ redrivePermission = "allowAll" })
    : jsonencode({ redrivePermission = "byQueue", sourceQueueArns = [aws_sqs_queue.orders.arn] })
  )
}
