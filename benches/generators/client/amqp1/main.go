// Publishes to one queue and consumes from it over AMQP 1.0, on two connections. Arguments: go-amqp or lean, host:port,
// the queue. For each line of its input, it prints how many messages were both accepted and consumed so far.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sync/atomic"

	"github.com/Azure/go-amqp"
)

const (
	bodyBytes = 1024
	// The most unsettled publishes.
	window = 1000
	credit = 2000
)

var accepted, consumed atomic.Uint32

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func message() *amqp.Message {
	return &amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{make([]byte, bodyBytes)}}
}

func withLibrary(host, address string) {
	ctx := context.Background()
	session := func() *amqp.Session {
		return must(must(amqp.Dial(ctx, "amqp://guest:guest@"+host, nil)).NewSession(ctx, nil))
	}
	unsettled := amqp.SenderSettleModeUnsettled.Ptr()
	sender := must(session().NewSender(ctx, address, &amqp.SenderOptions{SettlementMode: unsettled}))
	receiver := must(session().NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: credit, RequestedSenderSettleMode: unsettled}))
	receipts := make(chan amqp.SendReceipt, window)
	go func() {
		for same := message(); ; {
			receipts <- must(sender.SendWithReceipt(ctx, same, nil))
		}
	}()
	go func() {
		for receipt := range receipts {
			_ = must(receipt.Wait(ctx)).(*amqp.StateAccepted)
			accepted.Add(1)
		}
	}()
	for {
		check(receiver.AcceptMessage(ctx, must(receiver.Receive(ctx, nil))))
		consumed.Add(1)
	}
}

func main() {
	host, address := os.Args[2], "/queues/"+os.Args[3]
	if os.Args[1] == "lean" {
		go attach(host, address, false).publish()
		go attach(host, address, true).consume()
	} else {
		go withLibrary(host, address)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(min(accepted.Load(), consumed.Load()))
	}
}
