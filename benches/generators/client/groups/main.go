// Publishes messages whose header `group` has 36 bytes, and consumes as many. Prints the seconds that this took.
package main

import (
	"encoding/binary"
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	unconfirmed = 1000
	// How far the publisher may get ahead of the consumers.
	lead     = 5000
	prefetch = 200
)

var (
	url       = flag.String("url", "", "of a member")
	queue     = flag.String("queue", "", "which must exist")
	messages  = flag.Int("messages", 0, "how many")
	size      = flag.Int("size", 16, "of a body, at least 16")
	groups    = flag.Int("groups", 1, "how many take turns")
	first     = flag.Int("first", 0, "the number of the first group")
	burst     = flag.Int("burst", 1, "messages of a group in a row")
	consumers = flag.Int("consumers", 0, "each has a connection, and acknowledges each message")
	ordered   = flag.Bool("ordered", false, "fail if a message overtakes another of its group")
	selectors = flag.Bool("selectors", false, "each consumer selects the group with its number")
	jms       = flag.Bool("jms", false, "the header is JMSXGroupID, and consumers ask for JMS groups")
	drain     = flag.Bool("drain", false, "only consume, from a backlog")
	header    = "group"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connect() *amqp.Channel {
	connection, err := amqp.Dial(*url)
	check(err)
	channel, err := connection.Channel()
	check(err)
	return channel
}

// A body starts with its group, and with a number that grows, also from run to run.
func publish(channel *amqp.Channel, consumed *atomic.Int64) {
	check(channel.Confirm(false))
	confirms := channel.NotifyPublish(make(chan amqp.Confirmation, unconfirmed))
	body, start := make([]byte, *size), time.Now().UnixNano()
	for number := range *messages + unconfirmed {
		if number >= unconfirmed && !(<-confirms).Ack {
			log.Fatal("a publish was not confirmed")
		}
		if number >= *messages {
			continue
		}
		for *consumers > 0 && int64(number) > consumed.Load()+lead {
			time.Sleep(time.Millisecond)
		}
		group := *first + (number / *burst)%*groups
		binary.BigEndian.PutUint64(body, uint64(group))
		binary.BigEndian.PutUint64(body[8:], uint64(start)+uint64(number))
		headers := amqp.Table{header: fmt.Sprintf("%036d", group)}
		check(channel.Publish("", *queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: body}))
	}
}

func argumentsOf(consumer int) amqp.Table {
	arguments := amqp.Table{}
	if *selectors {
		arguments["x-holdfast-selector"] = fmt.Sprintf("%s = '%036d'", header, consumer)
	}
	if *jms {
		arguments["x-holdfast-jms-groups"] = true
	}
	return arguments
}

func consume(channel *amqp.Channel, arguments amqp.Table, latest []atomic.Uint64, consumed *atomic.Int64, done func()) {
	check(channel.Qos(prefetch, 0, false))
	deliveries, err := channel.Consume(*queue, "", false, false, false, false, arguments)
	check(err)
	for delivery := range deliveries {
		group, number := binary.BigEndian.Uint64(delivery.Body), binary.BigEndian.Uint64(delivery.Body[8:])
		if latest[group].Swap(number) >= number && *ordered {
			log.Fatalf("group %d is out of order", group)
		}
		count := consumed.Add(1)
		if count > int64(*messages) {
			return
		}
		check(delivery.Ack(false))
		if count == int64(*messages) {
			done()
		}
	}
	log.Fatal("a consumer was cancelled")
}

func main() {
	flag.Parse()
	if *jms {
		header = "JMSXGroupID"
	}
	channels := make([]*amqp.Channel, 1+*consumers)
	for at := range channels {
		channels[at] = connect()
	}
	var consumed atomic.Int64
	var consuming sync.WaitGroup
	consuming.Add(min(*consumers, 1))
	latest, began := make([]atomic.Uint64, *first+*groups), time.Now()
	for number, channel := range channels[1:] {
		go consume(channel, argumentsOf(number), latest, &consumed, consuming.Done)
	}
	if !*drain {
		publish(channels[0], &consumed)
	}
	consuming.Wait()
	fmt.Println(time.Since(began).Seconds())
}
