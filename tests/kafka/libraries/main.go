// Lines of stdin to a topic, or records of a topic to stdout, by Go's libraries as their users have them:
//
//	LIBRARY produce BOOTSTRAP TOPIC CODEC
//	LIBRARY consume BOOTSTRAP TOPIC GROUP COUNT
//
// Or for as long as there are lines, or until it is ended, with nothing set but the addresses:
//
//	LIBRARY send BOOTSTRAP TOPIC            each line when it comes; prints those that are acknowledged
//	LIBRARY follow BOOTSTRAP TOPIC GROUP    prints the records that come
//
// Or the transactions that tools-transactions.sh describes:
//
//	LIBRARY transact BOOTSTRAP NAME
//
// Or records with a schema, by a registry client at its defaults. Reading prints each as a line of JSON:
//
//	schemas LIBRARY write|read avro|json|protobuf BOOTSTRAP REGISTRY TOPIC COUNT
//
// Or values as lines of hex, for a program that has no Kafka client:
//
//	hex write BOOTSTRAP TOPIC
//	hex read BOOTSTRAP TOPIC COUNT
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// A library writes all lines, or reads so many records in a group and commits them.
type library struct {
	produce  func(ctx context.Context, bootstrap, topic, codec string, lines [][]byte) error
	consume  func(ctx context.Context, bootstrap, topic, group string, count int, each func(value []byte)) error
	send     func(bootstraps []string, topic string, lines *bufio.Scanner) error
	follow   func(bootstraps []string, topic, group string) error
	transact func(ctx context.Context, bootstrap, name string) error
}

var libraries = map[string]library{
	"franz-go": {franzProduce, franzConsume, franzSend, franzFollow, franzTransact},
	"kafka-go": {produce: segmentProduce, consume: segmentConsume},
	"sarama":   {saramaProduce, saramaConsume, saramaSend, saramaFollow, saramaTransact},

	"confluent-kafka-go": {consume: confluentConsume},
	"franz-go-share":     {consume: franzShare},
}

// sent says what became of a line.
func sent(line []byte, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "not sent: %s: %v\n", line, err)
		return
	}
	fmt.Printf("%s\n", line)
}

// must ends the program at an error.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	switch args[0] {
	case "schemas":
		return runSchemas(ctx, args[1:])
	case "hex":
		return runHex(ctx, args[1:])
	}
	library, bootstrap, topic := libraries[args[0]], args[2], args[3]
	switch args[1] {
	case "send":
		return library.send(strings.Split(bootstrap, ","), topic, bufio.NewScanner(os.Stdin))
	case "transact":
		return library.transact(ctx, bootstrap, args[3])
	case "follow":
		return library.follow(strings.Split(bootstrap, ","), topic, args[4])
	}
	if args[1] == "produce" {
		var lines [][]byte
		for scanner := bufio.NewScanner(os.Stdin); scanner.Scan(); {
			lines = append(lines, []byte(scanner.Text()))
		}
		return library.produce(ctx, bootstrap, topic, args[4], lines)
	}
	count, err := strconv.Atoi(args[5])
	if err != nil {
		return err
	}
	return library.consume(ctx, bootstrap, topic, args[4], count, func(value []byte) {
		fmt.Printf("%s\n", value)
	})
}
