package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
)

// serverSpec describes a set of identical server pods.
type serverSpec struct {
	// Replicas is the number of pods.
	Replicas int
	// Command is the command line. Kubernetes replaces $(ID) with the pod's number, counting from 1,
	// and $(IP) with its IP address.
	Command []string
	// Volume is the path at which an empty persistent volume is mounted, or "" for no volume.
	Volume string
	// Secret has the contents of the files in /certs, by name. It may be nil.
	Secret map[string][]byte
}

// serverSet is a running StatefulSet of servers.
type serverSet struct {
	name string
	pods []pod
}

// startServers creates the servers and waits until all of them listen on clientPort. The caller
// must close the returned set.
func (p *Pods) startServers(ctx context.Context, spec serverSpec) (*serverSet, error) {
	values := p.generator
	values.Component = "server"
	values.SetName = fmt.Sprintf("%s-%d", values.JobName, p.numSets.Add(1))
	values.serverSpec = spec
	values.Port = clientPort
	values.Hosts = p.serverHosts
	values.Generator = &p.generator
	if _, err := create(ctx, "servers", &values); err != nil {
		return nil, err
	}

	s := &serverSet{name: values.SetName}
	var err error
	if s.pods, err = p.waitReady(ctx, "set="+s.name, spec.Replicas); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *serverSet) addr(i, port int) string {
	return net.JoinHostPort(s.pods[i].Status.PodIP, strconv.Itoa(port))
}

// Close deletes the servers and waits until they are gone.
func (s *serverSet) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), deleteTimeout)
	defer cancel()
	_, err := kubectl(ctx, nil, "delete", "statefulset", s.name, "--cascade=foreground", "--ignore-not-found")
	return err
}
