package targetfile

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/internal/service"
	"raftlab/kv/setting"
)

// placeholderPattern matches ${NAME}, and $${NAME}, which stands for that text itself.
var placeholderPattern = regexp.MustCompile(`\$?\$\{([\w.-]+)\}`)

// nodePlaceholders are the placeholders under the key start, other than settings, environment
// variables, ${port.NAME} and ${first.NAME}.
var nodePlaceholders = []string{
	"bin", "id", "nodes", "followers", "quorum", "dir", "here", "port", "peers", "flags", "storage",
}

const (
	portPrefix  = "port."  // a further port of the node
	firstPrefix = "first." // a placeholder of node 1
)

func isNodePlaceholder(name string) bool {
	name = strings.TrimPrefix(name, firstPrefix)
	return slices.Contains(nodePlaceholders, name) || isPort(name)
}

func isPort(name string) bool { return name == "port" || strings.HasPrefix(name, portPrefix) }

// placeholdersIn returns the names of the placeholders in a text.
func placeholdersIn(text service.Text) []string {
	var names []string
	for _, match := range placeholderPattern.FindAllStringSubmatch(text.Value, -1) {
		if !strings.HasPrefix(match[0], "$$") {
			names = append(names, match[1])
		}
	}
	return names
}

// node is one node of a deployment. It provides the values of placeholders.
type node struct {
	*deployment

	id    int
	ports map[string]string // by placeholder
}

func (n *node) endpoint() string { return loopback + n.ports["port"] }

// lookup returns the value of a placeholder that validateStart has accepted.
func (n *node) lookup(name string) string {
	if name, ok := strings.CutPrefix(name, firstPrefix); ok {
		return n.nodes[0].lookup(name)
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
		var peers []string
		for _, peer := range n.nodes {
			peers = append(peers, peer.expand(n.config.Peer))
		}
		return strings.Join(peers, ",")
	case "flags":
		return n.flagWords()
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
func (n *node) expand(text service.Text) string { return replacePlaceholders(text.Value, n.lookup) }

// expandScript replaces the placeholders in a shell script. Each becomes one word, except for
// ${flags} and ${storage}, which are lists of words.
func (n *node) expandScript(script string) string {
	return replacePlaceholders(script, func(name string) string {
		switch name {
		case "flags":
			return n.flagWords()
		case "storage":
			return n.expandScript(n.storageText().Value)
		default:
			return quote(n.lookup(name))
		}
	})
}

func replacePlaceholders(text string, lookup func(name string) string) string {
	return placeholderPattern.ReplaceAllStringFunc(text, func(match string) string {
		if strings.HasPrefix(match, "$$") {
			return match[1:]
		}
		return lookup(match[len("${") : len(match)-len("}")])
	})
}

var plainWordPattern = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// quote makes a string one word of a shell script.
func quote(word string) string {
	if plainWordPattern.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// isDeclaredForClient implements service.Options.Declared.
func (f *File) isDeclaredForClient(name string) bool {
	isStatusPort := isPort(name) && f.doc.Start != nil && slices.Contains(placeholdersIn(f.doc.Status.Port), name)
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
