package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"

	"raftlab/internal/host"
	"raftlab/internal/simcpu"
	"raftlab/internal/timer"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

// Values of [Config.Topology].
const (
	InProcess    = "in-process"    // the nodes run in this process
	MultiProcess = "multi-process" // each node runs in a child process
	Simulated    = "simulated"     // the nodes run in this process, in the virtual time of testing/synctest
	Kubernetes   = "kubernetes"    // each node runs in a pod
	External     = "external"      // the cluster already exists, and is neither started nor stopped
)

// Values of [Config.TLS].
const (
	TLSOff = "off" // all connections are plaintext
	TLSOn  = "on"  // all ports require mutual TLS
)

// maxBasePort leaves room for the ports of the other nodes, and for the peer ports.
const maxBasePort = 64_500

// Hardware describes the emulated CPU, disk, interface and links of a node. Each field is the setting of that name in
// docs/settings-reference.md, such as LinkDelay for link-delay, and emulates nothing if it is zero. Cores requires
// [Config.Meter], and ClientDelay affects a [Cluster.Client].
type Hardware = host.Hardware

// Config describes a cluster. The zero value describes three nodes in this process.
type Config struct {
	// Topology determines where the nodes run. The default is [InProcess].
	Topology string `setting:"topology" role:"scenario" values:"in-process,multi-process,simulated,kubernetes,external" evidence:"always" usage:"where the nodes run. in-process: in the process of the load generator; multi-process: each in a child process; simulated: in virtual time, where each node has its own cores; kubernetes: in Kubernetes pods; external: in an existing cluster, whose addresses are given with --endpoints"`
	// Nodes is the number of nodes. The default is 3.
	Nodes int `setting:"nodes" role:"guarantee" when:"managed-cluster" min:"1" max:"9" evidence:"always" usage:"number of nodes in the cluster"`
	// Hardware is what all nodes run on, whatever their code is. The zero value emulates nothing.
	Hardware Hardware
	// Meter measures the CPU time for Hardware.Cores, which takes a process that runs nothing else. raftbench
	// provides it.
	Meter *simcpu.Meter
	// NoRestarts makes [Cluster.Restart] fail. A node of the [Simulated] topology without Cores then discards
	// its WAL, which nothing will read. One with Cores still writes it, because that is part of its CPU time.
	NoRestarts bool
	// Node has the settings that all nodes share. Unset fields take the values of [node.DefaultConfig].
	// [Start] assigns the IDs, addresses, data directories and certificates.
	Node node.Config
	// PerNode replaces settings of Node and Hardware on some of the initial nodes. Each key is the name of a setting
	// with their IDs, as in {"max-message-size@3": "64KiB", "link-delay@4+5": "40ms"}. Two keys of one
	// setting must not name the same node. The caller must not modify the map after [Start].
	//
	// A link-* setting applies to the links between the named nodes and the rest, in both directions,
	// once the cluster has formed. Between two such groups, the worse value applies. The [Kubernetes]
	// topology supports only these settings, and the [External] topology none. tcp-buffer is one of them.
	PerNode map[string]string
	// Seed seeds the random delays of the network and the disks in the [Simulated] topology. It does not make
	// a run reproducible, because goroutine scheduling and election timeouts remain random.
	Seed uint64
	// ServerBin is the raftkv executable for the [MultiProcess] topology. If it is empty, [FindServer]
	// searches for one.
	ServerBin string `setting:"server-bin" role:"system" when:"binaries" evidence:"always" usage:"path to the executable of the target's server, such as raftkv or etcd, for topology=multi-process (default: the one next to raftbench, or else the one on PATH)"`
	// Explicit names the settings that ServerBin must use even if they have their default value.
	// Another build may have other defaults, and keeps them for the settings that are not named.
	Explicit []string
	// ServerArgs are further arguments for raftkv serve in the [MultiProcess] topology, such as
	// --log-level=debug.
	ServerArgs []string
	// LogDir is an existing directory in which the nodes of the [MultiProcess] topology keep their whole
	// logs; see [Cluster.LogFile]. [Cluster.Close] leaves them there. By default, there is only
	// [Node.Output].
	LogDir string
	// Logger receives the logs of raftkv's nodes in the [Simulated] topology. If it is nil, they don't log.
	Logger *slog.Logger
	// BasePort is the client port of node 1 on this host. Node 2 uses the next port, and so on. A node's
	// peer port is 1000 higher. By default, the nodes use any free ports.
	BasePort int
	// TLS is [TLSOff] by default. With [TLSOn], [Start] creates a CA and certificates for the cluster.
	TLS string `setting:"tls" role:"guarantee" when:"managed-nodes" values:"off,on" evidence:"always" usage:"whether all ports of the nodes use mutual TLS"`
	// DataRoot is the directory under which the certificates and the nodes' data are stored until
	// [Cluster.Close]. The default is [os.TempDir].
	DataRoot string
	// Endpoints are the client addresses of the cluster in the [External] topology.
	Endpoints []string
	// Certificate is the client certificate for the [External] topology, or for nodes that share the
	// certificate in Node. It is nil for plaintext. Membership changes require
	// an administrator's certificate.
	Certificate *auth.Certificate
	// Launcher starts the nodes in the [Kubernetes] topology. raftbench provides it.
	Launcher Launcher
	// StartHosted, if not nil, starts other code in place of raftkv, on an emulated host of the [InProcess],
	// [MultiProcess] or [Simulated] topology. dir is the node's data directory. Calls for different hosts are
	// concurrent. raftbench provides it for a target.System.
	//
	// Of the settings of Node, only storage applies. Any node may win the first election.
	// The cluster has no client and no [Cluster.Status], and cannot transfer its leadership.
	StartHosted func(h *host.Host, dir string) (Hosted, error) `json:"-"`
	// BeforeClose, if not nil, is called before [Cluster.Close] kills the nodes, which [Start] also does if it fails.
	BeforeClose func() `json:"-"`
}

// Launcher starts raftkv nodes on other hosts.
type Launcher interface {
	// Launch starts n uninitialized nodes with the IDs 1 to n and the given flags of raftkv serve, and waits
	// until they accept connections. certs has the TLS files of each node, and is empty without TLS.
	// The context bounds only the startup. If Launch fails, it must leave nothing running.
	Launch(ctx context.Context, n int, flags []string, certs []auth.Files) (RemoteNodes, error)
}

// RemoteNodes is a set of nodes that a [Launcher] has started.
type RemoteNodes interface {
	// Nodes returns the nodes, sorted by ID.
	Nodes() []*Node
	// Dial connects to a [Node.Addr], which may not be directly reachable from this host. It must be
	// safe for concurrent use.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// Close stops the nodes and removes their data.
	Close() error
}

func (c *Config) setDefaults() {
	c.Topology = cmp.Or(c.Topology, InProcess)
	c.Nodes = cmp.Or(c.Nodes, 3)
	c.Node = c.Node.WithDefaults()
	c.TLS = cmp.Or(c.TLS, TLSOff)
}

func (c *Config) validate() error {
	switch {
	case c.Topology == Kubernetes && c.Launcher == nil:
		return errors.New("topology=kubernetes requires Config.Launcher")
	case c.StartHosted != nil && (c.Topology == Kubernetes || c.Topology == External || c.TLS != TLSOff):
		return errors.New("Config.StartHosted requires tls=off, and nodes on this machine")
	case c.Topology == External && len(c.Endpoints) == 0:
		return errors.New("topology=external requires endpoints")
	case c.Topology == Simulated && !timer.IsVirtual():
		return setting.Errorf("topology", c.Topology, "requires virtual time: call Start inside synctest.Test")
	case (c.Topology == InProcess || c.Topology == MultiProcess) && timer.IsVirtual():
		return setting.Errorf("topology", c.Topology, "would stop the clock of synctest.Test; use topology=simulated")
	case c.Topology == Simulated && c.BasePort != 0:
		return setting.Errorf("base-port", c.BasePort, "has no effect with topology=simulated, which opens no ports")
	case c.HasCPUs() && (c.Topology != Simulated || c.Meter == nil):
		return errors.New("cores requires topology=simulated and Config.Meter, which only raftbench run provides")
	case c.BasePort < 0 || c.BasePort > maxBasePort:
		return setting.Errorf("base-port", c.BasePort, "must be between 0 and %d", maxBasePort)
	case c.Topology != MultiProcess && (c.LogDir != "" || len(c.ServerArgs) > 0):
		return setting.Errorf("topology", c.Topology, "does not support Config.LogDir and Config.ServerArgs")
	}
	if err := cmp.Or(setting.Validate(c), setting.Validate(&c.Hardware)); err != nil || len(c.PerNode) == 0 {
		return err
	}
	err := c.ValidatePerNode()
	for _, key := range slices.Sorted(maps.Keys(c.PerNode)) {
		err = cmp.Or(err, c.ValidateEffect(key))
	}
	return err
}
