package main

import (
	"errors"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The URLs of the members. The queues are there already.
type amqpBroker []string

func (urls amqpBroker) channel(number int) *amqp.Channel {
	return must(must(amqp.Dial(urls[number%len(urls)])).Channel())
}

func (urls amqpBroker) publisher(number int, queue string) send {
	channel := urls.channel(number)
	if *confirming {
		check(channel.Confirm(false))
	}
	return func(body []byte) func() {
		if *declares != "" {
			check(channel.ExchangeDeclare("declared", "direct", true, false, false, false, nil))
			must(channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": *declares}))
		}
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
		confirm := must(channel.PublishWithDeferredConfirm("", queue, false, false, message))
		return func() {
			if *confirming && !confirm.Wait() {
				check(errors.New("a message to " + queue + " was not confirmed"))
			}
		}
	}
}

func (urls amqpBroker) consume(number int, queue string) {
	channel := urls.channel(number)
	check(channel.Qos(*prefetch, 0, false))
	deliveries := must(channel.Consume(queue, "", false, false, false, false, nil))
	go func() {
		count := 0
		for delivery := range deliveries {
			if delivered(&count) {
				check(delivery.Ack(true))
			}
		}
		check(errors.New("the broker has ended the consumer of " + queue))
	}()
}

func (amqpBroker) close() {}
