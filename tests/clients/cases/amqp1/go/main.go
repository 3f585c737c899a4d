// Relays messages with go-amqp. Arguments: the virtual host, ports.
package main

import (
	"context"
	"log"
	"os"

	"github.com/Azure/go-amqp"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	ctx := context.Background()
	connection := must(amqp.Dial(ctx, "amqp://guest:guest@127.0.0.1:"+os.Args[2], &amqp.ConnOptions{HostName: "vhost:" + os.Args[1]}))
	session := must(connection.NewSession(ctx, nil))
	sender := must(session.NewSender(ctx, "/queues/out", nil))
	receiver := must(session.NewReceiver(ctx, "/queues/in", &amqp.ReceiverOptions{Credit: 10}))
	for {
		message := must(receiver.Receive(ctx, nil))
		check(sender.Send(ctx, amqp.NewMessage(message.GetData()), nil))
		check(receiver.AcceptMessage(ctx, message))
	}
}
