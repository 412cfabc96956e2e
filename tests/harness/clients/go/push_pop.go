// go-redis with its defaults: it pushes numbers and pops them again. See ../README.md.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

var settings struct {
	Library   string
	Port      int
	Sentinels []int
	Interval  float64
}

var stopped atomic.Bool
var numbers atomic.Int64

func connect() *redis.Client {
	if len(settings.Sentinels) == 0 {
		return redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", settings.Port)})
	}
	options := redis.FailoverOptions{MasterName: "mymaster"}
	for _, port := range settings.Sentinels {
		options.SentinelAddrs = append(options.SentinelAddrs, fmt.Sprint("127.0.0.1:", port))
	}
	return redis.NewFailoverClient(&options)
}

func report(err error) {
	fmt.Printf("error %q\n", err)
	time.Sleep(100 * time.Millisecond)
}

func produce(client *redis.Client) {
	for !stopped.Load() {
		number := fmt.Sprint(os.Getpid(), "-", numbers.Add(1))
		if err := client.RPush(context.Background(), settings.Library, number).Err(); err != nil {
			report(err)
		} else {
			fmt.Println("ok", number)
		}
		time.Sleep(time.Duration(settings.Interval * float64(time.Second)))
	}
}

func consume(client *redis.Client) {
	for {
		if popped, err := client.BLPop(context.Background(), time.Second, settings.Library).Result(); err == nil {
			fmt.Println("done", popped[1])
		} else if err != redis.Nil {
			report(err)
		}
	}
}

func main() {
	if err := json.Unmarshal([]byte(os.Args[1]), &settings); err != nil {
		log.Fatal(err)
	}
	fmt.Println("version", redis.Version())
	client := connect()
	for range 3 {
		go produce(client)
	}
	go consume(client)
	io.Copy(io.Discard, os.Stdin)
	stopped.Store(true)
	select {}
}
