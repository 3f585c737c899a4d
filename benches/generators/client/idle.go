package main

import (
	"flag"
	"strconv"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

var (
	idle       = flag.Int("idle", 0, "connections with one channel that send only heartbeats, and reconnect to the next member")
	subscribed = flag.Bool("subscribed", false, "each of them consumes from an exclusive queue that is bound to amq.topic")
	opening    = flag.Duration("opening", 0, "over which they are opened, which also spreads their heartbeats")
	connected  atomic.Int64
)

func openIdle(connection *amqp.Connection, number int) error {
	channel, err := connection.Channel()
	if err != nil || !*subscribed {
		return err
	}
	queue, err := channel.QueueDeclare("", false, false, true, false, nil)
	if err == nil {
		err = channel.QueueBind(queue.Name, "device."+strconv.Itoa(number), "amq.topic", false, nil)
	}
	if err == nil {
		_, err = channel.Consume(queue.Name, "", false, false, false, false, nil)
	}
	return err
}

func stayConnected(urls []string, number int) {
	time.Sleep(*opening * time.Duration(number) / time.Duration(*idle))
	for member := number; ; member++ {
		if connection, err := amqp.DialConfig(urls[member%len(urls)], amqp.Config{Heartbeat: time.Minute}); err == nil {
			closed := connection.NotifyClose(make(chan *amqp.Error, 1))
			if openIdle(connection, number) == nil {
				connected.Add(1)
				<-closed
				connected.Add(-1)
			}
			connection.Close()
		}
		time.Sleep(100 * time.Millisecond)
	}
}
