// /// application
// run = "sarama"
// input = "kafka"
// output = "kafka"
// ///

// A consumer group that marks each order once its result is stored.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

type handler struct{ results sarama.SyncProducer }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for order := range claim.Messages() {
		if _, _, err := h.results.SendMessage(&sarama.ProducerMessage{Topic: "results", Value: sarama.ByteEncoder(order.Value)}); err != nil {
			return err
		}
		session.MarkMessage(order, "")
	}
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	running, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	sarama.Logger = log.Default()
	brokers, config := []string{os.Getenv("KAFKA")}, sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Producer.Return.Successes = true
	group, results := must(sarama.NewConsumerGroup(brokers, "shop", config)), must(sarama.NewSyncProducer(brokers, config))
	defer group.Close()
	for running.Err() == nil {
		if err := group.Consume(running, []string{"orders"}, handler{results}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}
