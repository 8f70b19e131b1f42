// Package cluster starts raftkv clusters for benchmarks and integration tests, and injects faults
// into them.
//
//	c, err := cluster.Start(ctx, cluster.Config{Nodes: 3})
//	if err != nil {
//		t.Fatal(err)
//	}
//	defer c.Close()
//	client, err := c.Client()
//
// [Start] takes the same steps as an operator: it initializes the first node, adds the others as
// learners, and promotes them to voters. Node 1 therefore leads at first. [Config.PerNode] gives some
// nodes other settings, or puts them at a distance from the rest.
//
// # Topologies
//
// [Config.Topology] determines where the nodes run, and which faults can be injected:
//
//	topology     the nodes run                     kill, restart   pause   link and disk faults
//	in-process   in this process, over loopback    yes             no      yes
//	processes    as `raftkv serve` subprocesses    yes             yes     yes
//	kubernetes   in pods on several hosts          no              no      yes
//	external     in an existing cluster            no              no      no
//
// The other operations fail with [ErrUnsupported]. Child processes exit together with this process,
// even if it is killed.
//
// # Other servers
//
// [StartServer] and [FreeAddress] run any server as a child process. Use them to implement
// target.System.Start for a store of your own.
package cluster
