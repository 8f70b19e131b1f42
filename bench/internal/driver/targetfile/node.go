package targetfile

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/driver/service"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// nodePlaceholders are the placeholders under the key start, other than settings, environment
// variables, and those with one of the prefixes below.
var nodePlaceholders = []string{
	"bin", "id", "nodes", "followers", "quorum", "dir", "here", "port", "relay", "peers", "flags", "storage",
}

const (
	portPrefix   = "port."   // a further port of the node
	relayPrefix  = "relay."  // the port at which the peers reach that port
	firstPrefix  = "first."  // a placeholder of node 1
	leaderPrefix = "leader." // a placeholder of the leader, for a node that joins
)

// withoutNode removes the prefix that makes a placeholder refer to another node.
func withoutNode(name string) string {
	if name, ok := strings.CutPrefix(name, leaderPrefix); ok {
		return name
	}
	return strings.TrimPrefix(name, firstPrefix)
}

func isNodePlaceholder(name string) bool {
	name = withoutNode(name)
	return slices.Contains(nodePlaceholders, name) || isPort(name) || isRelay(name)
}

func isPort(name string) bool { return name == "port" || strings.HasPrefix(name, portPrefix) }

// node is one node of a deployment. It provides the values of placeholders.
type node struct {
	*deployment

	id     int
	ports  map[string]string // by placeholder
	relays map[string]string // the values of the placeholders for which isRelay holds
	leader *node             // when this node joined; nil for the initial ones
}

func (n *node) endpoint() string { return loopback + n.ports["port"] }

// lookup returns the value of a placeholder that validateStart has accepted.
func (n *node) lookup(name string) string {
	if name, ok := strings.CutPrefix(name, firstPrefix); ok {
		return n.nodes[0].lookup(name)
	}
	if name, ok := strings.CutPrefix(name, leaderPrefix); ok {
		return n.leader.lookup(name)
	}
	if isRelay(name) {
		return n.relays[name]
	}
	switch name {
	case "bin":
		return n.bin
	case "id":
		return strconv.Itoa(n.id)
	case "nodes":
		return strconv.Itoa(n.Nodes)
	case "followers":
		return strconv.Itoa(n.Nodes - 1)
	case "quorum":
		return strconv.Itoa(n.Nodes/2 + 1)
	case "dir":
		return n.nodeDir(n.id)
	case "here":
		return n.file.dir()
	case "peers":
		return n.peers(verbatim)
	case "flags":
		return n.flagWords(func(_, word string) string { return cli.ShellQuote(word) })
	case "storage":
		return n.expand(n.storageText())
	}
	if port, ok := n.ports[name]; ok {
		return port
	}
	if s, ok := setting.Lookup(n.Settings, name); ok {
		return ServerValue(s)
	}
	return os.Getenv(name)
}

// expand replaces the placeholders in a text.
func (n *node) expand(text service.Text) string {
	return placeholder.ReplaceForShell(text.Value, n.lookup)
}

// embedFunc returns the text that stands for the value of a placeholder.
type embedFunc func(name, value string) string

func verbatim(_, value string) string { return value }

// substitute replaces the placeholders in a text that has a syntax, which is that of a call or a
// script. ${peers} and ${storage} stand for text of the file, and so may contribute to the syntax.
// All values go through embed, including those within these two and each word of ${flags}.
func (n *node) substitute(text string, embed embedFunc) string {
	return placeholder.ReplaceForShell(text, func(name string) string {
		switch name {
		case "flags":
			return n.flagWords(embed)
		case "peers":
			return n.peers(embed)
		case "storage":
			return n.substitute(n.storageText().Value, embed)
		default:
			return embed(name, n.lookup(name))
		}
	})
}

// peers returns the value of ${peers}.
func (d *deployment) peers(embed embedFunc) string {
	var peers []string
	for _, peer := range d.nodes {
		peers = append(peers, peer.substitute(d.config.Peer.Value, embed))
	}
	return strings.Join(peers, ",")
}

// isDeclaredForClient implements service.Options.Declared.
func (f *File) isDeclaredForClient(name string) bool {
	inStatusPort := slices.Contains(placeholder.NamesForShell(f.doc.Status.Port.Value), name)
	isStatusPort := isPort(name) && f.doc.Start != nil && inStatusPort
	return isStatusPort || slices.Contains(f.settingNames(), name)
}

// lookupForClient implements service.Options.Lookup. It resolves the ports of a node that is running.
func (f *File) lookupForClient(_ any, endpoint, name string) (string, bool) {
	n, isRunning := f.running.Load(endpoint)
	if !isRunning {
		return "", false
	}
	port, ok := n.(*node).ports[name]
	return port, ok
}
