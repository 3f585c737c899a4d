// A load generator for MQTT 3.1.1. It needs no library, so that it leaves the cores to the brokers.
package main

import (
	"flag"
	"log"
)

var (
	name    = flag.String("name", "bench", "the prefix of client IDs and topics")
	size    = flag.Int("size", 1024, "bytes in a message")
	seconds = flag.Int("seconds", 5, "how long the throughput is measured, after one second of warm-up")
	clients = flag.Int("clients", 0, "run a fleet of so many subscribers instead")
	shared  = flag.Bool("shared", false, "the fleet has one topic and begins on all members; default: a topic each, on the first member")
	durable = flag.Bool("persistent", false, "the fleet has persistent sessions, and the commands of storm.go")
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("give the members' addresses, as 127.0.0.1:PORT")
	}
	if *durable {
		runStorm(flag.Args())
	} else if *clients > 0 {
		runFleet(flag.Args())
	} else {
		runThroughput(flag.Arg(0))
	}
}
