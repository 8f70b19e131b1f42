package node

import (
	"cmp"
	_ "embed" // for help
	"errors"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	"raftlab/transport"
	"raftlab/transport/auth"
)

// Config holds the settings of one node; settings.txt explains them. The tag setting is the name of a
// flag of `raftkv serve`, an experiment's field and a report's column. kind strategy marks a setting
// that the node implements itself. min and max are inclusive; "0|" also allows 0.
//
// needs names the conditions for a setting's effect; see setting.Lacks.
//
// If settings.txt says "default: ...", Effective derives the value of a zero field. Only values
// set by hand can conflict.
type Config struct {
	ID            uint64 `setting:"id" kind:"identity"`
	Addr          string `setting:"addr" default:"127.0.0.1:21001" kind:"identity"`
	PeerAddr      string `setting:"peer-addr" kind:"identity"`
	Advertise     string `setting:"advertise" kind:"identity"`
	AdvertisePeer string `setting:"advertise-peer" kind:"identity"`
	Join          string `setting:"join" kind:"identity"`
	DebugAddr     string `setting:"debug-addr" kind:"identity"`
	HTTPAddr      string `setting:"http-addr" kind:"identity"`

	MaxMessageSize setting.Size `setting:"max-message-size" default:"4MiB" min:"512" max:"2147483647"`
	MaxRequestSize setting.Size `setting:"max-request-size" default:"64MiB" min:"512" max:"64MiB"`

	TLSCert    string `setting:"tls-cert" kind:"identity"`
	TLSKey     string `setting:"tls-key" kind:"identity"`
	TLSCA      string `setting:"tls-ca" kind:"identity"`
	ClientAuth string `setting:"client-auth" needs:"tls-cert" default:"required" kind:"identity" values:"required,off"`
	Insecure   bool   `setting:"insecure" kind:"identity"`

	Chunking   string       `setting:"chunking" default:"fragment" kind:"strategy" values:"none,raft,reactive,fragment"`
	ChunkSize  setting.Size `setting:"chunk-size" min:"512" kind:"strategy" auto:"0"`
	AppendSize setting.Size `setting:"append-size" auto:"0"`

	PeerTransport string `setting:"peer-transport" default:"stream" kind:"strategy" values:"unary,stream"`
	Codec         string `setting:"codec" default:"zero-copy" kind:"strategy" values:"proto,zero-copy"`
	Compression   string `setting:"compression" default:"none" values:"none,gzip,zstd"`
	Lanes         string `setting:"lanes" default:"split" kind:"strategy" values:"shared,split"`

	PeerFastPath string `setting:"peer-fast-path" default:"auto" kind:"strategy" values:"auto,on,off"`

	LinkDelay     time.Duration       `setting:"link-delay"`
	LinkJitter    time.Duration       `setting:"link-jitter"`
	LinkBandwidth setting.Rate        `setting:"link-bandwidth"`
	LinkDrop      setting.Probability `setting:"link-drop"`
	LinkSeed      uint64              `setting:"link-seed" needs:"link-drop"`

	SnapshotRate setting.Rate `setting:"snapshot-rate" min:"0|1KiB/s"`

	Batching   string        `setting:"batching" default:"greedy" kind:"strategy" values:"none,greedy,linger"`
	Linger     time.Duration `setting:"linger" needs:"batching=linger" default:"1ms" kind:"strategy"`
	BatchCount int           `setting:"batch-count" needs:"batching=greedy,linger" default:"4096" min:"1" kind:"strategy"`
	BatchSize  setting.Size  `setting:"batch-size" needs:"batching=greedy,linger" default:"8MiB" min:"1" kind:"strategy"`
	Packing    string        `setting:"packing" default:"packed" kind:"strategy" values:"entry,packed"`

	Tick             time.Duration `setting:"tick" default:"100ms" min:"1ms"`
	ElectionTicks    int           `setting:"election-ticks" default:"10" min:"2"`
	InflightMessages int           `setting:"inflight-messages" default:"256" min:"1"`

	Storage               string       `setting:"storage" default:"memory" kind:"strategy" values:"memory,wal"`
	Sync                  string       `setting:"sync" needs:"storage=wal" default:"batched" kind:"strategy" values:"batched,never"`
	DataDir               string       `setting:"data-dir" kind:"identity"`
	SnapshotThresholdSize setting.Size `setting:"snapshot-threshold-size" needs:"storage=wal" default:"64MiB" min:"1"`

	LogRetention   setting.Size `setting:"log-retention" default:"64MiB" min:"1"`
	AdmissionBytes setting.Size `setting:"admission-bytes" default:"256MiB" min:"1"`

	// gRPC silently ignores windows below 64 KiB.
	GRPCWindow      setting.Size `setting:"grpc-window" default:"8MiB" min:"0|64KiB" max:"2147483647"`
	GRPCWriteBuffer setting.Size `setting:"grpc-write-buffer" min:"0|4KiB" max:"64MiB"`
	GRPCServer      string       `setting:"grpc-server" default:"inline" kind:"strategy" values:"grpc-go,inline"`
	StreamWorkers   int          `setting:"stream-workers" default:"256" max:"65536"`
	MemoryLimit     setting.Size `setting:"memory-limit" min:"0|32MiB"`
	GOMAXPROCS      int          `setting:"gomaxprocs" max:"1024"`

	ScanPinTime time.Duration `setting:"scan-pin-time" default:"30s" min:"1ns"`

	// Nobody needs other values of these, but tests use smaller ones. 0 is the default.

	LogRetentionEntries int // applied entries to keep for followers that lag; log-retention limits their memory
	AdmissionOps        int // most operations in progress; admission-bytes limits all but tiny ones
}

// help explains each setting, and names in brackets the option of raft, gRPC or the runtime that gets it.
//
//go:embed settings.txt
var help string

// Help returns the texts for package setting.
func (Config) Help() string { return help }

// Values of the setting storage.
const (
	StorageMemory = "memory"
	StorageWAL    = "wal"
)

// grpcServerInline is a value of the setting grpc-server.
const grpcServerInline = "inline"

// Values of the setting peer-fast-path. Effective replaces FastPathAuto with one of the others.
const (
	FastPathAuto = "auto"
	FastPathOn   = "on"
	FastPathOff  = "off"
)

// clientAuthOff is the value of the setting client-auth that lets in clients without a
// certificate.
const clientAuthOff = "off"

// Limits of what is on its way to a peer.
const (
	peerQueue       = 128 << 20        // bytes; twice what raft sends ahead, so that only a stopped peer fills it
	snapshotTimeout = 10 * time.Second // without progress
	snapshotKeep    = 30 * time.Second // to resume an interrupted snapshot; the log is kept for it
)

// deadPeerTimeout is how long a peer's machine may acknowledge no packet before a connection to it is replaced. It
// allows four retransmissions on a fast network, and the transport extends it on a slow one.
const deadPeerTimeout = 4 * time.Second

// maxNodeID leaves out the two ids that raft keeps for itself.
const maxNodeID = math.MaxUint64 - 2

var defaults = sync.OnceValue(func() (c Config) {
	setting.SetDefaults(&c)
	return c
})

// DefaultConfig returns the defaults of `raftkv serve`.
func DefaultConfig() Config { return defaults() }

// WithDefaults returns c with defaults for what a literal leaves out. A complete Config keeps its zeros, which
// can be values: stream-workers 0 is none.
func (c Config) WithDefaults() Config {
	if all := c.Effective(); setting.Validate(&all) != nil {
		setting.SetDefaults(&c)
	}
	return c
}

// Effective returns c with a value for each setting that has a derived default.
func (c Config) Effective() Config {
	if c.PeerAddr == "" {
		if host, port, err := net.SplitHostPort(c.Addr); err == nil {
			n, err := strconv.Atoi(port)
			if err == nil && n != 0 {
				n += 1000
			}
			c.PeerAddr = net.JoinHostPort(host, strconv.Itoa(n))
		}
	}
	if c.ChunkSize == 0 {
		c.ChunkSize = min(1<<20, c.MaxMessageSize)
	}
	if c.AppendSize == 0 {
		c.AppendSize = 16 << 20
		if c.Chunking == transport.ChunkingRaft {
			// Raft counts entries without the overhead of frames (pitfall 1).
			c.AppendSize = c.ChunkSize - c.ChunkSize/8 - packOverhead
		}
	}
	if c.PeerFastPath == FastPathAuto {
		c.PeerFastPath = c.AutoFastPath()
	}
	c.LogRetentionEntries = cmp.Or(c.LogRetentionEntries, 10_000)
	c.AdmissionOps = cmp.Or(c.AdmissionOps, 100_000)
	return c
}

// AutoFastPath returns what peer-fast-path=auto means with the other settings of c: FastPathOn, unless one of them
// needs grpc-go for every message.
func (c Config) AutoFastPath() string {
	if c.fastPathConflict() != "" {
		return FastPathOff
	}
	return FastPathOn
}

// fastPathConflict returns the setting that the peer fast path can't honor as name=value, or "" if there is none.
func (c Config) fastPathConflict() string {
	switch {
	case c.PeerTransport == transport.PeerTransportUnary:
		return "peer-transport=" + c.PeerTransport
	case c.Compression != transport.CompressionNone:
		return "compression=" + c.Compression
	}
	return ""
}

// tlsFiles returns the files that secure the ports, none for plain text.
func (c Config) tlsFiles() auth.Files { return auth.Files{Cert: c.TLSCert, Key: c.TLSKey, CA: c.TLSCA} }

func (c Config) replicaConfig() replica.Config {
	return replica.Config{
		ID:   c.ID,
		Tick: c.Tick, ElectionTicks: c.ElectionTicks,
		AppendSize: uint64(c.AppendSize), InflightMsgs: c.InflightMessages, SnapshotThreshold: int64(c.SnapshotThresholdSize),
		LogEntries: uint64(c.LogRetentionEntries), LogSize: uint64(c.LogRetention), SnapshotResumeWindow: snapshotKeep,
		AdmissionOps: int64(c.AdmissionOps), AdmissionBytes: int64(c.AdmissionBytes),
	}
}

// Raft returns the raft.Config for c, without storage and logger. Call Effective first.
func (c Config) Raft() raft.Config {
	rc := c.replicaConfig()
	return rc.Raft()
}

// Set parses a value and stores it in c. Errors are *setting.Error.
func (c *Config) Set(name, value string) error {
	if k, ok := setting.Lookup(c, name); ok {
		return k.Set(value)
	}
	return setting.Errorf(name, value, "is not a setting of a node")
}

// Values returns all settings by name, formatted for Set.
func (c Config) Values() map[string]string {
	settings := setting.List(&c)
	values := make(map[string]string, len(settings))
	for _, k := range settings {
		values[k.Name] = k.String()
	}
	return values
}

// Validate checks all settings. Call Effective first. Errors are *setting.Error.
func (c Config) Validate() error {
	switch {
	case c.ID == 0:
		return setting.Errorf("id", c.ID, "must be at least 1, unless join names the first nodes")
	case c.ID > maxNodeID:
		return setting.Errorf("id", c.ID, "is reserved by raft; the largest is %d", uint64(maxNodeID))
	}
	for _, a := range []struct{ field, addr string }{
		{"addr", c.Addr},
		{"peer-addr", c.PeerAddr},
		{"advertise", c.Advertise},
		{"advertise-peer", c.AdvertisePeer},
		{"http-addr", c.HTTPAddr},
		{"debug-addr", c.DebugAddr},
	} {
		if a.addr == "" && a.field != "addr" && a.field != "peer-addr" {
			continue
		}
		err := setting.ValidateAddress(a.field, a.addr, 0)
		if bad, ok := errors.AsType[*setting.Error](err); ok && a.field == "peer-addr" {
			bad.Problem += " (it defaults to the client port + 1000)"
		}
		if err != nil {
			return err
		}
	}
	if c.Join != "" {
		for address := range strings.SplitSeq(c.Join, ",") {
			address = strings.TrimSpace(address)
			if err := setting.ValidateAddress("join", address, 1); err != nil {
				return err
			}
			if strings.Contains(expand(address)[0], "{") {
				return setting.Errorf("join", strconv.Quote(address), "has a range unlike {1..3}, or of more than 101 nodes")
			}
		}
	}
	if err := setting.Validate(&c); err != nil {
		return err
	}
	for _, file := range []struct{ field, path string }{
		{"tls-cert", c.TLSCert}, {"tls-key", c.TLSKey}, {"tls-ca", c.TLSCA},
	} {
		if file.path == "" && c.tlsFiles() != (auth.Files{}) {
			return setting.Errorf(file.field, "", "must be set: TLS needs tls-cert, tls-key and tls-ca")
		}
	}
	switch {
	case c.ChunkSize > c.MaxMessageSize && c.Chunking != transport.ChunkingNone && c.Chunking != transport.ChunkingReactive:
		return setting.Errorf("chunk-size", c.ChunkSize, "exceeds max-message-size %s", c.MaxMessageSize)
	case c.PeerFastPath == FastPathOn && c.fastPathConflict() != "":
		return setting.Errorf("peer-fast-path", c.PeerFastPath,
			"can't be combined with %s, which sends every message through grpc-go: set peer-fast-path=off",
			c.fastPathConflict())
	case c.Batching == replica.BatchLinger && c.Linger >= c.Tick*time.Duration(c.ElectionTicks):
		return setting.Errorf("linger", c.Linger,
			"must be less than an election timeout, tick %s times election-ticks %d", c.Tick, c.ElectionTicks)
	case c.Storage == StorageWAL && c.DataDir == "":
		return setting.Errorf("data-dir", "", "must be set with storage wal")
	case c.Storage != StorageWAL && c.DataDir != "":
		return setting.Errorf("data-dir", strconv.Quote(c.DataDir),
			"needs storage wal: storage %s keeps nothing there", c.Storage)
	}
	if e, bad := errors.AsType[*transport.FaultsError](c.Faults().Validate()); bad {
		return setting.Errorf("link-"+e.Field, e.Value, "%s", e.Problem)
	}
	return nil
}

// ValidateExplicit refuses a setting that a user chose, even its default, if it has no effect beside the
// others: sync batched promises what storage memory doesn't keep. Errors are *setting.Error.
func (c Config) ValidateExplicit(chosen func(name string) bool) error {
	for _, k := range setting.List(&c) {
		what := k.UnmetRequirement(func(name string) (setting.Setting, bool) { return setting.Lookup(&c, name) })
		if k.Name == "insecure" && c.Insecure && c.tlsFiles() != (auth.Files{}) {
			what = "a port in plain text, and tls-cert secures all"
		}
		if what != "" && chosen(k.Name) {
			return setting.Errorf(k.Name, k, "has no effect without %s", what)
		}
	}
	return nil
}

// PackingPacked is the value of [Config.Packing] that puts all commands of a proposal into one Raft
// entry.
const PackingPacked = replica.PackPacked
