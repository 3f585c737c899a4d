package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"
)

const (
	// Only first connections take turns. After a failure, all clients try at once.
	mostJoining = 100
	patience    = 4 * time.Minute
)

// Subscribers with clean sessions and QoS 0.
type fleet struct {
	addresses                 []string
	joining                   chan struct{}
	connected, lost, received atomic.Int64
	// It also publishes.
	first atomic.Pointer[connection]
}

// runFleet reads commands from the standard input, and prints a number for each.
func runFleet(addresses []string) {
	f := &fleet{addresses: addresses, joining: make(chan struct{}, mostJoining)}
	for number := range *clients {
		f.joining <- struct{}{}
		go f.run(number)
	}
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		switch commands.Text() {
		case "lost":
			fmt.Println(f.lost.Load())
		case "connected":
			fmt.Println(secondsUntilAll("are connected", &f.connected, time.Now(), 100*time.Millisecond))
		case "publish":
			fmt.Println(f.publish())
		default:
			log.Fatal("the commands are lost, connected and publish")
		}
	}
}

func secondsUntilAll(what string, count *atomic.Int64, began time.Time, interval time.Duration) float64 {
	for count.Load() < int64(*clients) {
		if time.Since(began) > patience {
			log.Fatalf("after %v, only %d of %d clients %s", patience, count.Load(), *clients, what)
		}
		time.Sleep(interval)
	}
	return time.Since(began).Seconds()
}

func topicOf(number int) string {
	if *shared {
		return *name
	}
	return fmt.Sprintf("%s/%d/commands", *name, number)
}

// publish sends a message to each topic.
func (f *fleet) publish() float64 {
	f.received.Store(0)
	began, topics := time.Now(), *clients
	if *shared {
		topics = 1
	}
	for number := range topics {
		_, err := f.first.Load().Write(packet(publishQoS0, text(topicOf(number)), make([]byte, *size)))
		must(err)
	}
	return secondsUntilAll("have their message", &f.received, began, time.Millisecond)
}

// run reconnects to a random member and then to the others in turn, with a backoff of one to eight seconds.
func (f *fleet) run(number int) {
	member := 0
	if *shared {
		member = number % len(f.addresses)
	}
	c, err := f.join(number, member)
	must(err)
	<-f.joining
	for {
		f.listen(c)
		member = rand.N(len(f.addresses))
		for pause := time.Second; ; pause = min(2*pause, 4*time.Second) {
			time.Sleep(pause + rand.N(pause))
			member = (member + 1) % len(f.addresses)
			if c, err = f.join(number, member); err == nil {
				break
			}
		}
	}
}

func (f *fleet) join(number, member int) (*connection, error) {
	c, err := dial(f.addresses[member], fmt.Sprintf("%s-%d", *name, number), true, *size+64)
	if err != nil {
		return nil, err
	}
	if number == 0 {
		f.first.Store(c)
	}
	return c, c.subscribe(topicOf(number), 0)
}

// listen returns when the connection is lost. The fleet's pings are spread evenly.
func (f *fleet) listen(c *connection) {
	f.connected.Add(1)
	c.SetReadDeadline(time.Now().Add(rand.N(keepAliveSeconds * time.Second)))
	for {
		if _, err := c.in.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
			c.SetReadDeadline(time.Now().Add(keepAliveSeconds * time.Second))
			c.Write(packet(pingReq))
		} else if kind, err := c.next(); err != nil {
			break
		} else if kind == publishQoS0 {
			f.received.Add(1)
		}
	}
	c.Close()
	f.connected.Add(-1)
	f.lost.Add(1)
}
