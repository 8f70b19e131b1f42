package targetfile

import (
	"errors"
	"strings"
	"sync"

	"raftlab/bench/cluster"
)

const loopback = "127.0.0.1:"

// reservedPorts holds the ports of all deployments. A port may be free although it is spoken for:
// clusters start concurrently, a server opens some ports late, and a killed node comes back.
var reservedPorts sync.Map

// reservePorts gives each node a free port for each port placeholder in the file.
func (d *deployment) reservePorts() error {
	names := append(d.config.placeholders(), placeholdersIn(d.file.doc.Status.Port)...)
	for _, n := range d.nodes {
		for _, name := range names {
			for isPort(name) && n.ports[name] == "" {
				port := strings.TrimPrefix(cluster.FreeAddress(), loopback)
				if port == "0" {
					return errors.New("there is no free port on the loopback interface")
				}
				if _, isTaken := reservedPorts.LoadOrStore(port, true); !isTaken {
					n.ports[name] = port
				}
			}
		}
	}
	return nil
}

func (d *deployment) releasePorts() {
	for _, n := range d.nodes {
		for _, port := range n.ports {
			reservedPorts.Delete(port)
		}
	}
}
