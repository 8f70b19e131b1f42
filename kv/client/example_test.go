package client_test

import (
	"context"
	"fmt"
	"time"

	"raftlab/internal/clienttest"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func Example() {
	cluster := clienttest.New(3) // or use the addresses of a running cluster
	defer cluster.Close()

	c, err := client.New(client.Config{Endpoints: cluster.Addresses()})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	if _, err := c.Put(ctx, []byte("greeting"), []byte("hello")); err != nil {
		if client.Applied(err) == kvv1.Applied_APPLIED_UNKNOWN {
			fmt.Println("the write may have been applied:", err)
		}
		return
	}
	r, err := c.Get(ctx, []byte("greeting"), client.ReadLinearizable)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%s, version %d\n", r.GetValue(), r.GetVersion())
	// Output:
	// hello, version 1
}
