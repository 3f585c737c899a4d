# What changes. Terraform merges these blocks into those of objects.tf. It replaces exchanges, queues, bindings and
# shovels, and changes the others.
resource "rabbitmq_user" "clerk" {
  password = "new secret"
  tags     = ["monitoring"]
}

resource "rabbitmq_user" "till" {
  tags = []
}

resource "rabbitmq_permissions" "clerk" {
  permissions {
    configure = ""
    write     = ""
    read      = ".*"
  }
}

resource "rabbitmq_topic_permissions" "clerk" {
  permissions {
    exchange = "orders"
    write    = "^old"
    read     = ".*"
  }
}

resource "rabbitmq_exchange" "lost" {
  name = "returned"
  settings {
    type    = "direct"
    durable = true
  }
}

resource "rabbitmq_queue" "bills" {
  settings {
    durable        = true
    arguments_json = jsonencode({ "x-queue-type" = "quorum", "x-delivery-limit" = 5 })
  }
}

resource "rabbitmq_binding" "to_queue" {
  routing_key = "old/*"
}

resource "rabbitmq_policy" "short" {
  policy {
    pattern  = "^(orders|bills)$"
    priority = 2
    apply_to = "all"
    definition = {
      "message-ttl" = 5000
    }
  }
}

resource "rabbitmq_operator_policy" "limits" {
  policy {
    pattern  = "^orders$"
    priority = 1
    apply_to = "queues"
    definition = {
      "expires" = 3600000
    }
  }
}

resource "rabbitmq_shovel" "bills" {
  info {
    source_uri           = "amqp:///shop%2Feu"
    source_queue         = rabbitmq_queue.orders.name
    source_delete_after  = "never"
    destination_uri      = "amqp://guest:guest@${var.amqp_address}/%2F"
    destination_exchange = "amq.fanout"
    ack_mode             = "on-publish"
    reconnect_delay      = 3
  }
}

resource "rabbitmq_federation_upstream" "west" {
  definition {
    uri           = "amqp://guest:guest@${var.amqp_address}/%2F"
    max_hops      = 2
    expires       = 3600000
    message_ttl   = 60000
    trust_user_id = true
  }
}
