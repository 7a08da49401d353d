// watches HOST:PORT WATCHES PUTS: so many watches of one prefix, on ten connections, while one client
// puts keys, each when all have heard of the last one. Prints the median and the 99th percentile of
// the time from sending a put until a watch has its event, in milliseconds.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{os.Args[1]}})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func main() {
	watches, _ := strconv.Atoi(os.Args[2])
	puts, _ := strconv.Atoi(os.Args[3])
	ctx := context.Background()
	heard := make(chan time.Time, watches)
	var client *clientv3.Client
	for i := 0; i < watches; i++ {
		if i%((watches+9)/10) == 0 {
			client = connect()
		}
		responses := client.Watch(ctx, "watched/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				for range response.Events {
					heard <- time.Now()
				}
			}
			log.Fatal("a watch has ended")
		}()
	}
	writer := connect()
	var delays []float64
	for i := 0; i < puts; i++ {
		sent := time.Now()
		if _, err := writer.Put(ctx, "watched/"+strconv.Itoa(i), strings.Repeat("v", 256)); err != nil {
			log.Fatal(err)
		}
		for j := 0; j < watches; j++ {
			delays = append(delays, (<-heard).Sub(sent).Seconds()*1000)
		}
		time.Sleep(10 * time.Millisecond)
	}
	sort.Float64s(delays)
	fmt.Println(delays[len(delays)/2], delays[len(delays)*99/100])
}
