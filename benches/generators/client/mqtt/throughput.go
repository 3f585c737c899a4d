package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"log"
	"sync/atomic"
	"time"
)

const (
	mostUnacknowledged = 1000
	// Without this limit, a broker could favour the publisher, and only build a backlog.
	mostUndelivered = 5000
	bufferBytes     = 256 << 10
)

// runThroughput prints the messages a second that pass through a persistent session with QoS 1.
func runThroughput(address string) {
	reader, err := dial(address, *name, false, bufferBytes)
	must(err)
	must(reader.subscribe(*name, 1))
	writer, err := dial(address, *name+"-publisher", true, bufferBytes)
	must(err)
	unacknowledged, undelivered := make(chan struct{}, mostUnacknowledged), make(chan struct{}, mostUndelivered)
	var delivered atomic.Uint64
	go publish(writer, unacknowledged, undelivered)
	go consume(reader, undelivered, &delivered)
	go func() {
		for range unacknowledged {
			_, err := writer.next()
			must(err)
		}
	}()
	time.Sleep(time.Second)
	before, began := delivered.Load(), time.Now()
	time.Sleep(time.Duration(*seconds) * time.Second)
	fmt.Println(float64(delivered.Load()-before) / time.Since(began).Seconds())
}

func publish(writer *connection, windows ...chan struct{}) {
	out, payload := bufio.NewWriterSize(writer, bufferBytes), make([]byte, max(*size, 8))
	message := packet(publishQoS1, text(*name), []byte{0, 0}, payload)
	idAndPayload := message[len(message)-len(payload)-2:]
	for number := uint64(1); ; number++ {
		for _, window := range windows {
			if len(window) == cap(window) {
				must(out.Flush())
			}
			window <- struct{}{}
		}
		binary.BigEndian.PutUint16(idAndPayload, uint16(1+number%0xffff))
		binary.BigEndian.PutUint64(idAndPayload[2:], number)
		out.Write(message)
	}
}

func consume(reader *connection, undelivered chan struct{}, delivered *atomic.Uint64) {
	out := bufio.NewWriter(reader)
	for range undelivered {
		kind, err := reader.next()
		must(err)
		idAndPayload, number := reader.body[2+len(*name):], delivered.Add(1)
		if kind != publishQoS1 || binary.BigEndian.Uint64(idAndPayload[2:]) != number {
			log.Fatalf("message %d is lost, repeated or out of order", number)
		}
		out.Write([]byte{pubAck, 2, idAndPayload[0], idAndPayload[1]})
		if reader.in.Buffered() < len(reader.body) {
			must(out.Flush())
		}
	}
}
