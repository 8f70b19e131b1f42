package cpuprofile

import (
	"slices"
	"strings"

	"raftlab/bench/internal/results"
)

// own stands for the path of raftlab's module in the names of functions, whatever that path is in a build. Runs thus
// remain comparable if the module is renamed. It is recorded in run.json, so it must not change.
const own = "raftlab"

// layerRule assigns the functions whose names start with one of the prefixes to a layer.
type layerRule struct {
	layer    results.Layer
	prefixes []string
}

// enclosingRules claim a sample if they match any function on its stack, because the functions that
// these call, such as those of the scheduler, work on their behalf.
var enclosingRules = []layerRule{
	{layer: results.LayerProfiler, prefixes: []string{
		"runtime/pprof.(*profileBuilder)", "runtime/pprof.profileWriter", "net/http/pprof.",
		"runtime.blockevent", "runtime.mutexevent", "runtime.saveblockevent", "runtime.(*mLockProfile)",
		"runtime.cputicks", // the clock of the block and mutex profiles
	}},
	{layer: results.LayerMemory, prefixes: []string{
		"runtime.mallocgc", "runtime.newobject", "runtime.gc", "runtime.bgsweep", "runtime.bgscavenge",
		"runtime.wbBufFlush", "runtime._GC", "gcWriteBarrier",
	}},
}

// innermostRules claim a sample by the innermost function that any of them matches. Helpers that none
// matches, such as memmove and maps, thereby count toward their callers, unless they are the user's code. The
// first match wins.
var innermostRules = []layerRule{
	{layer: results.LayerSyscalls, prefixes: []string{"syscall.", "golang.org/x/sys/unix.", "internal/poll."}},
	{layer: results.LayerScheduler, prefixes: []string{
		"runtime.mcall", "runtime.mstart", "runtime.schedule", "runtime.ready", "runtime.goready", "runtime.wakep",
		"runtime.newproc", "runtime.morestack", "runtime.newstack", "runtime.futex", "runtime.netpoll",
		"runtime.sysmon", "runtime._System",
	}},
	{layer: results.LayerTLS, prefixes: []string{"crypto/tls."}},
	{layer: results.LayerCompression, prefixes: []string{"compress/", "github.com/klauspost/compress"}},
	{layer: results.LayerGRPC, prefixes: []string{
		"google.golang.org/grpc", "google.golang.org/protobuf", "golang.org/x/net/http2", own + "/proto/",
	}},
	{layer: results.LayerTransport, prefixes: []string{own + "/transport"}},
	{layer: results.LayerRaft, prefixes: []string{
		"go.etcd.io/raft", "github.com/hashicorp/raft", "github.com/lni/dragonboat",
		own + "/kv/internal/replica.", own + "/kv/internal/storage.",
	}},
	{layer: results.LayerGenerator, prefixes: []string{own + "/bench/internal/", own + "/kv/client."}},
	{layer: results.LayerStore, prefixes: []string{
		own + "/kv", own + "/bench/stores/", "go.etcd.io/", "github.com/nats-io/",
	}},
}

func (r layerRule) matches(function string) bool { return hasAnyPrefix(function, r.prefixes) }

func hasAnyPrefix(function string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(function, prefix) })
}

// layerOf returns the layer of a stack, whose innermost function comes first.
func layerOf(stack []string) results.Layer {
	for _, rule := range enclosingRules {
		if slices.ContainsFunc(stack, rule.matches) {
			return rule.layer
		}
	}
	for _, function := range stack {
		for _, rule := range innermostRules {
			if rule.matches(function) {
				return rule.layer
			}
		}
		if isUserCode(function) {
			return results.LayerUser
		}
	}
	return results.LayerOther
}
