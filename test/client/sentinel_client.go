// go-redis for test/suites/sentinel_clients, which describes the arguments, input and output. Debian has only version 5.
package main

import (
	"fmt"
	"os"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", Password: os.Args[2]}
	for _, port := range os.Args[4:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	db := redis.NewFailoverClient(&options)
	for {
		var a, b, value string
		if _, err := fmt.Scanln(&a, &b, &value); err != nil {
			return
		}
		if err := db.Set(a, value, 0).Err(); err != nil {
			fmt.Printf("error %q\n", err)
		} else if values, err := db.MGet(a, b).Result(); err != nil {
			fmt.Printf("error %q\n", err)
		} else {
			fmt.Println(values...)
		}
	}
}
