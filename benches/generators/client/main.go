// Publishes and consumes through the usual Go library of AMQP or of NATS, until its standard input ends.
// Each second it prints a line of JSON, which `Tick` in ../../modules/loads.py describes.
package main

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	members    = flag.String("members", "", "URLs of the members, with commas; all amqp:// or all nats://")
	queues     = flag.String("queues", "", "names, with commas; each queue has one consumer")
	publishers = flag.Int("publishers", 1, "connections that publish, to the queues in turn")
	rate       = flag.Int("rate", 0, "messages a second of each publisher; 0: as fast as it goes")
	size       = flag.Int("size", 1024, "bytes of a body")
	window     = flag.Int("window", 1000, "unconfirmed messages of each publisher")
	prefetch   = flag.Int("prefetch", 2000, "unacknowledged messages of each consumer")
	ackEvery   = flag.Int("ack-every", 500, "messages for one acknowledgement")
	consumes   = flag.Bool("consume", true, "false: the queues get no consumers")
	confirming = flag.Bool("confirm", true, "false: AMQP publishers use no confirms, and a message counts once it is sent")
	declares   = flag.String("declare", "", "a queue type: AMQP publishers declare an exchange and their queue before each message")
)

// Sends a message, and returns a function that waits for its confirm.
type send func(body []byte) (confirmed func())

type broker interface {
	// Both open a connection. `number` chooses the member.
	publisher(number int, queue string) send
	consume(number int, queue string)
	close()
}

var (
	consumed atomic.Int64
	// The time from publish to confirm of each message since the last line.
	confirms struct {
		sync.Mutex
		waits []time.Duration
	}
	ending atomic.Bool
)

func check(err error) {
	if err == nil {
		return
	}
	if ending.Load() {
		select {}
	}
	log.Fatal(err)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// Counts a delivery, and tells whether to acknowledge it together with those before it.
func delivered(count *int) bool {
	consumed.Add(1)
	*count++
	return *count%*ackEvery == 0
}

func publish(number int, send send) {
	type pending struct {
		sent      time.Time
		confirmed func()
	}
	places, unconfirmed := make(chan struct{}, *window), make(chan pending, *window)
	go func() {
		for message := range unconfirmed {
			message.confirmed()
			confirms.Lock()
			confirms.waits = append(confirms.waits, time.Since(message.sent))
			confirms.Unlock()
			<-places
		}
	}()
	body := make([]byte, *size)
	rand.Read(body)
	var interval time.Duration
	if *rate > 0 {
		interval = time.Second / time.Duration(*rate)
	}
	// Publishers are spread evenly over the interval.
	due := time.Now().Add(interval * time.Duration(number) / time.Duration(*publishers))
	for ; !ending.Load(); due = due.Add(interval) {
		time.Sleep(time.Until(due))
		places <- struct{}{}
		unconfirmed <- pending{time.Now(), send(body)}
	}
}

func tell() {
	last := time.Now()
	for range time.Tick(time.Second) {
		confirms.Lock()
		waits, now := confirms.waits, time.Now()
		confirms.waits = nil
		confirms.Unlock()
		tick := map[string]any{"seconds": now.Sub(last).Seconds(), "confirmed": len(waits), "consumed": consumed.Swap(0)}
		tick["connected"] = connected.Load()
		slices.Sort(waits)
		if len(waits) > 0 {
			tick["median_ms"], tick["p99_ms"] = waits[len(waits)/2].Seconds()*1000, waits[len(waits)*99/100].Seconds()*1000
		}
		check(json.NewEncoder(os.Stdout).Encode(tick))
		last = now
	}
}

// Calls `open` for each number below `count`, a few at a time.
func openAll(count int, open func(number int)) {
	const together = 20
	var all sync.WaitGroup
	for first := range together {
		all.Go(func() {
			for number := first; number < count; number += together {
				open(number)
			}
		})
	}
	all.Wait()
}

func main() {
	flag.Parse()
	urls, names := strings.Split(*members, ","), strings.Fields(strings.ReplaceAll(*queues, ",", " "))
	var broker broker = amqpBroker(urls)
	if strings.HasPrefix(*members, "nats:") {
		broker = newJetStream(urls, names)
	}
	sends := make([]send, *publishers)
	openAll(len(sends), func(number int) { sends[number] = broker.publisher(number, names[number%len(names)]) })
	if *consumes {
		openAll(len(names), func(number int) { broker.consume(number, names[number]) })
	}
	for number, send := range sends {
		go publish(number, send)
	}
	for number := range *idle {
		go stayConnected(urls, number)
	}
	go tell()
	must(io.Copy(io.Discard, os.Stdin))
	ending.Store(true)
	broker.close()
}
