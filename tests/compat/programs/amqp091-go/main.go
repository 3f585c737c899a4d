// RabbitMQ's tutorials with its own Go client.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func check(name string, run func(context.Context) error) {
	limit, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := run(limit); err != nil {
		fmt.Printf("refused %s: %s\n", name, strings.ReplaceAll(err.Error(), "\n", " "))
		return
	}
	fmt.Printf("passed %s\n", name)
}

func next(limit context.Context, messages <-chan amqp.Delivery, expected string) (amqp.Delivery, error) {
	select {
	case message := <-messages:
		if string(message.Body) != expected {
			return message, fmt.Errorf("%q came", message.Body)
		}
		return message, nil
	case <-limit.Done():
		return amqp.Delivery{}, limit.Err()
	}
}

func workQueue(connection *amqp.Connection) func(context.Context) error {
	return func(limit context.Context) error {
		channel, err := connection.Channel()
		if err != nil {
			return err
		}
		queue, err := channel.QueueDeclare("tasks", true, false, false, false, nil)
		if err != nil {
			return err
		}
		if err := channel.Confirm(false); err != nil {
			return err
		}
		confirm, err := channel.PublishWithDeferredConfirmWithContext(limit, "", queue.Name, true, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("work")})
		if err != nil {
			return err
		}
		if ok, err := confirm.WaitContext(limit); !ok || err != nil {
			return fmt.Errorf("confirmed: %t, %w", ok, err)
		}
		messages, err := channel.Consume(queue.Name, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		message, err := next(limit, messages, "work")
		if err != nil {
			return err
		}
		return message.Ack(false)
	}
}

func answers(connection *amqp.Connection, replies func(*amqp.Channel) (string, error)) func(context.Context) error {
	return func(limit context.Context) error {
		channel, err := connection.Channel()
		if err != nil {
			return err
		}
		requests, err := channel.QueueDeclare("rpc_queue", false, false, false, false, nil)
		if err != nil {
			return err
		}
		to, err := replies(channel)
		if err != nil {
			return err
		}
		replied, err := channel.Consume(to, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		if err := channel.PublishWithContext(limit, "", requests.Name, false, false, amqp.Publishing{ReplyTo: to, Body: []byte("4")}); err != nil {
			return err
		}
		asked, err := channel.Consume(requests.Name, "server", true, false, false, false, nil)
		if err != nil {
			return err
		}
		request, err := next(limit, asked, "4")
		if err != nil {
			return err
		}
		if err := channel.PublishWithContext(limit, "", request.ReplyTo, false, false, amqp.Publishing{Body: []byte("8")}); err != nil {
			return err
		}
		if _, err := next(limit, replied, "8"); err != nil {
			return err
		}
		return channel.Close()
	}
}

// A socket that ends right after close-ok races with the library's own shutdown, which then reports error 501.
func cleanCloses(context.Context) error {
	for count := 0; count < 200; count++ {
		connection, err := amqp.Dial(os.Getenv("AMQP_URL"))
		if err != nil {
			return err
		}
		closed := connection.NotifyClose(make(chan *amqp.Error, 1))
		if err := connection.Close(); err != nil {
			return err
		}
		if err := <-closed; err != nil {
			return err
		}
	}
	return nil
}

func main() {
	connection, err := amqp.Dial(os.Getenv("AMQP_URL"))
	if err != nil {
		panic(err)
	}
	check("clean closes", cleanCloses)
	check("work queue", workQueue(connection))
	check("answers through a queue", answers(connection, func(channel *amqp.Channel) (string, error) {
		queue, err := channel.QueueDeclare("", false, false, true, false, nil)
		return queue.Name, err
	}))
	check("answers without a queue", answers(connection, func(*amqp.Channel) (string, error) { return "amq.rabbitmq.reply-to", nil }))
}
