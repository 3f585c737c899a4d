// Starts the given image with Testcontainers, and prints a message that has passed through it.
package main

import (
	"context"
	"fmt"
	"os"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/testcontainers/testcontainers-go/modules/rabbitmq"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	ctx := context.Background()
	broker := must(rabbitmq.Run(ctx, os.Args[1], rabbitmq.WithAdminUsername("app"), rabbitmq.WithAdminPassword("secret")))
	defer broker.Terminate(ctx)
	channel := must(must(amqp.Dial(must(broker.AmqpURL(ctx)))).Channel())
	must(channel.QueueDeclare("orders", true, false, false, false, nil))
	check(channel.Confirm(false))
	must(channel.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{Body: []byte("hello")})).Wait()
	message, _, err := channel.Get("orders", true)
	check(err)
	fmt.Println(string(message.Body))
}
