// /// application
// run = "kafka-go"
// input = "kafka"
// idle_seconds = 45
// ///

// A reader in a group, whose fetches wait longer than the broker does.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	running, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{os.Getenv("KAFKA")}, Topic: "orders", GroupID: "shop", MaxWait: 30 * time.Second, ErrorLogger: log.Default(),
	})
	defer reader.Close()
	results, err := os.OpenFile("results", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		log.Fatal(err)
	}
	for running.Err() == nil {
		order, err := reader.FetchMessage(running)
		if err == nil {
			fmt.Fprintf(results, "%s\n", order.Value)
			err = reader.CommitMessages(context.Background(), order)
		}
		if err != nil {
			log.Print(err)
		}
	}
}
