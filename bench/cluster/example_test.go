package cluster_test

import (
	"context"
	"fmt"
	"log"

	"raftlab/bench/cluster"
	"raftlab/kv/client"
)

// This example starts three nodes in the current process, as an integration test would.
func Example() {
	ctx := context.Background()
	c, err := cluster.Start(ctx, cluster.Config{Nodes: 3})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // omitted for brevity
	kv, err := c.Client()
	if err != nil {
		log.Fatal(err)
	}
	defer kv.Close() //nolint:errcheck // omitted for brevity

	if _, err := kv.Put(ctx, []byte("message"), []byte("hello")); err != nil {
		log.Fatal(err)
	}
	got, err := kv.Get(ctx, []byte("message"), client.ReadLinearizable)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", got.GetValue())
	// Output: hello
}
