package main

import (
	"bufio"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"
)

// Subscribers with persistent sessions and QoS 1, which reconnect at once when they lose their connection.
type storm struct {
	fleet
	sockets []atomic.Pointer[connection]
	// Attempts that failed or timed out, and sessions that the broker had lost.
	failed, forgotten atomic.Int64
}

// runStorm reads commands from the standard input, and prints a number for each.
func runStorm(addresses []string) {
	s := &storm{sockets: make([]atomic.Pointer[connection], *clients)}
	s.addresses, s.joining = addresses, make(chan struct{}, mostJoining)
	for number := range *clients {
		go s.run(number)
	}
	counts := map[string]*atomic.Int64{"online": &s.connected, "lost": &s.lost, "failed": &s.failed, "forgotten": &s.forgotten}
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if count, ok := counts[commands.Text()]; ok {
			fmt.Println(count.Load())
		} else if commands.Text() == "drop" {
			for number := range s.sockets {
				s.sockets[number].Load().Close()
			}
			fmt.Println(len(s.sockets))
		} else {
			log.Fatal("the commands are online, lost, failed, forgotten and drop")
		}
	}
}

func (s *storm) run(number int) {
	s.joining <- struct{}{}
	c, _ := s.resume(number)
	<-s.joining
	for {
		s.sockets[number].Store(c)
		s.listen(c)
		var isPresent bool
		if c, isPresent = s.resume(number); !isPresent {
			s.forgotten.Add(1)
		}
	}
}

// resume tries the first member, and then random ones. As most devices do, it subscribes even if its session is present.
func (s *storm) resume(number int) (c *connection, isPresent bool) {
	for member := 0; ; member = rand.N(len(s.addresses)) {
		c, err := dial(s.addresses[member], fmt.Sprintf("%s-%d", *name, number), false, *size+64)
		if err == nil {
			isPresent = c.body[0] == 1
			if c.subscribe(topicOf(number), 1) == nil {
				return c, isPresent
			}
		}
		s.failed.Add(1)
		time.Sleep(time.Second/2 + rand.N(time.Second))
	}
}
