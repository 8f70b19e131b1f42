package raftbench

import "time"

// recordedTimes holds how long each built-in experiment took with its defaults on two cores, rounded. They
// only inform the user. If you change the length of an experiment, time `raftbench run NAME` again.
var recordedTimes = map[string]time.Duration{
	"append-size-short":   30 * time.Second,
	"batching-short":      30 * time.Second,
	"batching":            30 * time.Second,
	"catch-up":            30 * time.Second,
	"chunk-size-short":    30 * time.Second,
	"chunk-size":          30 * time.Second,
	"chunking-short":      30 * time.Second,
	"chunking":            30 * time.Second,
	"cluster-size":        30 * time.Second,
	"compression":         30 * time.Second,
	"concurrency":         30 * time.Second,
	"failover":            30 * time.Second,
	"lanes":               30 * time.Second,
	"memory":              30 * time.Second,
	"message-limit-short": 30 * time.Second,
	"message-limit":       30 * time.Second,
	"mixed-sizes-short":   30 * time.Second,
	"mixed-sizes":         30 * time.Second,
	"reads":               30 * time.Second,
	"snapshot":            30 * time.Second,
	"storage":             30 * time.Second,
	"throughput":          30 * time.Second,
	"tls":                 30 * time.Second,
	"topology":            30 * time.Second,
	"value-size":          30 * time.Second,
	"wan":                 30 * time.Second,
}
