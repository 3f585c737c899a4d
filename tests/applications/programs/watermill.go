// /// application
// run = "watermill"
// input = "amqp"
// output = "amqp"
// rabbitmq_compatibility = "3.13"
// ///

// A router whose handler fails at the first delivery of every fifth order.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"sync"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/plugin"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	logger, config := watermill.NewStdLogger(false, false), amqp.NewDurableQueueConfig(os.Getenv("AMQP_URL"))
	config.Publish.ConfirmDelivery = true
	router := must(message.NewRouter(message.RouterConfig{}, logger))
	router.AddPlugin(plugin.SignalsHandler)
	var tried sync.Map
	subscriber, publisher := must(amqp.NewSubscriber(config, logger)), must(amqp.NewPublisher(config, logger))
	router.AddHandler("shop", "orders", subscriber, "results", publisher, func(delivery *message.Message) ([]*message.Message, error) {
		var order struct{ N int }
		if err := json.Unmarshal(delivery.Payload, &order); err != nil {
			return nil, err
		}
		if _, again := tried.LoadOrStore(order.N, true); !again && order.N%5 == 0 {
			return nil, errors.New("the first attempt fails")
		}
		return []*message.Message{message.NewMessage(watermill.NewUUID(), delivery.Payload)}, nil
	})
	if err := router.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
