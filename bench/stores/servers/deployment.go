package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// deployment holds everything that the command lines of a store's nodes depend on.
type deployment struct {
	target.Cluster
	clientAddrs []string // by node index
	peerAddrs   []string // by node index
}

func newDeployment(c target.Cluster) *deployment {
	d := &deployment{Cluster: c}
	for range c.Nodes {
		d.clientAddrs = append(d.clientAddrs, cluster.FreeAddress())
		d.peerAddrs = append(d.peerAddrs, cluster.FreeAddress())
	}
	return d
}

// nodeName returns the name of the node with index i.
func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

// nodeDir returns the data directory of the node with index i, which the server creates.
func (d *deployment) nodeDir(i int) string { return filepath.Join(d.Dir, nodeName(i)) }

// settingFlags returns --name=value for each setting that has a source tag, except for the Go
// runtime's. Default values are passed too, because they differ between versions of a server.
func (d *deployment) settingFlags() []string {
	var flags []string
	for _, s := range setting.List(d.Settings) {
		if s.Source == "" || isRuntimeVariable(s) {
			continue
		}
		value := s.String()
		if s.Type() == "SIZE" {
			size, _ := setting.ParseSize(value) // cannot fail on a setting's own output
			value = strconv.FormatInt(int64(size), 10)
		}
		flags = append(flags, "--"+s.Name+"="+value)
	}
	return flags
}

// environment returns the settings of the Go runtime as NAME=VALUE. A value of 0 leaves the choice to
// the server.
func (d *deployment) environment() []string {
	var env []string
	for _, s := range setting.List(d.Settings) {
		if isRuntimeVariable(s) && s.String() != "0" {
			env = append(env, s.Source+"="+s.String())
		}
	}
	return env
}

func isRuntimeVariable(s setting.Setting) bool { return strings.HasPrefix(s.Source, "GO") }
