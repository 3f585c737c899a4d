// A client of failover.py, with franz-go.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

func check(_ *kgo.Record, err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, topic := context.Background(), os.Args[2]
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DefaultProduceTopic(topic), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	check(nil, err)
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			client.Produce(ctx, kgo.KeyStringRecord(lines.Text(), lines.Text()), check)
		}
	}()
	for {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(string(record.Value)) })
	}
}
