# Every resource and data source of the provider.
terraform {
  required_providers {
    rabbitmq = {
      source = "cyrilgdn/rabbitmq"
    }
  }
}

variable "endpoint" {}

variable "amqp_address" {}

provider "rabbitmq" {
  endpoint = var.endpoint
  username = "guest"
  password = "guest"
}

resource "rabbitmq_vhost" "shop" {
  name = "shop/eu"
}

resource "rabbitmq_user" "clerk" {
  name     = "clerk"
  password = "secret"
  tags     = ["management", "policymaker"]
}

resource "rabbitmq_user" "till" {
  name     = "till"
  password = "secret"
  tags     = ["management"]
}

resource "rabbitmq_permissions" "clerk" {
  user  = rabbitmq_user.clerk.name
  vhost = rabbitmq_vhost.shop.name
  permissions {
    configure = ".*"
    write     = "^orders$"
    read      = ""
  }
}

resource "rabbitmq_topic_permissions" "clerk" {
  user  = rabbitmq_user.clerk.name
  vhost = rabbitmq_vhost.shop.name
  permissions {
    exchange = "amq.topic"
    write    = ".*"
    read     = ".*"
  }
  permissions {
    exchange = rabbitmq_exchange.orders.name
    write    = "^new"
    read     = ".*"
  }
}

resource "rabbitmq_exchange" "orders" {
  name  = "orders"
  vhost = rabbitmq_vhost.shop.name
  settings {
    type    = "topic"
    durable = true
    arguments = {
      "alternate-exchange" = "lost"
    }
  }
}

resource "rabbitmq_exchange" "lost" {
  name  = "lost"
  vhost = rabbitmq_vhost.shop.name
  settings {
    type        = "fanout"
    auto_delete = true
  }
}

# `arguments` can only have strings.
resource "rabbitmq_queue" "orders" {
  name  = "orders"
  vhost = rabbitmq_vhost.shop.name
  settings {
    durable = true
    arguments = {
      "x-queue-type"           = "quorum"
      "x-dead-letter-exchange" = "lost"
    }
  }
}

resource "rabbitmq_queue" "bills" {
  name  = "bills"
  vhost = rabbitmq_vhost.shop.name
  settings {
    durable = true
    arguments_json = jsonencode({
      "x-message-ttl"            = 60000
      "x-max-length"             = 1000
      "x-overflow"               = "reject-publish"
      "x-single-active-consumer" = true
    })
  }
}

resource "rabbitmq_queue" "receipts" {
  name  = "receipts"
  vhost = rabbitmq_vhost.shop.name
  settings {
    auto_delete = true
  }
}

resource "rabbitmq_binding" "to_queue" {
  vhost            = rabbitmq_vhost.shop.name
  source           = rabbitmq_exchange.orders.name
  destination      = rabbitmq_queue.orders.name
  destination_type = "queue"
  routing_key      = "new/#"
}

resource "rabbitmq_binding" "to_exchange" {
  vhost            = rabbitmq_vhost.shop.name
  source           = "amq.headers"
  destination      = rabbitmq_exchange.orders.name
  destination_type = "exchange"
  arguments = {
    "x-match" = "any"
    "country" = "nl"
  }
}

resource "rabbitmq_binding" "with_numbers" {
  vhost            = rabbitmq_vhost.shop.name
  source           = "amq.headers"
  destination      = rabbitmq_queue.orders.name
  destination_type = "queue"
  routing_key      = "all"
  arguments_json   = jsonencode({ "size" = 3, "gift" = true })
}

resource "rabbitmq_policy" "short" {
  name  = "short"
  vhost = rabbitmq_vhost.shop.name
  policy {
    pattern  = "^orders$"
    priority = 1
    apply_to = "queues"
    definition = {
      "max-length" = 100
      "overflow"   = "reject-publish"
    }
  }
}

resource "rabbitmq_operator_policy" "limits" {
  name  = "limits"
  vhost = rabbitmq_vhost.shop.name
  policy {
    pattern  = ".*"
    priority = 0
    apply_to = "queues"
    definition = {
      "max-length" = 5000
    }
  }
}

# The provider reads URIs back, and would replace a shovel whose password it does not find there.
resource "rabbitmq_shovel" "bills" {
  name  = "bills"
  vhost = rabbitmq_vhost.shop.name
  info {
    source_uri                      = "amqp:///shop%2Feu"
    source_queue                    = rabbitmq_queue.orders.name
    source_prefetch_count           = 50
    destination_uri                 = "amqp://guest:guest@${var.amqp_address}/shop%2Feu"
    destination_exchange            = "amq.topic"
    destination_exchange_key        = "bills"
    destination_add_forward_headers = true
  }
}

resource "rabbitmq_federation_upstream" "west" {
  name  = "west"
  vhost = rabbitmq_vhost.shop.name
  definition {
    uri      = "amqp://guest:guest@${var.amqp_address}/%2F"
    exchange = "amq.topic"
  }
}

data "rabbitmq_vhost" "default" {
  name = "/"
}

data "rabbitmq_user" "guest" {
  name = "guest"
}

data "rabbitmq_exchange" "topic" {
  name = "amq.topic"
}

output "found" {
  value = {
    vhost    = data.rabbitmq_vhost.default.id
    tags     = data.rabbitmq_user.guest.tags
    exchange = data.rabbitmq_exchange.topic.settings
  }
}
