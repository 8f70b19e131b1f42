// Package kube runs the load generator and the servers of a benchmark as Kubernetes pods.
//
// It works through the user's kubectl, and so in its current context and namespace. [Start] creates
// a Job for the load generator, and each trial adds a StatefulSet for its servers. The Job owns all
// other objects and has a deadline that this process keeps extending, so Kubernetes cleans up after
// a run even if raftbench is killed.
package kube

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"raftlab/internal/timer"
)

const (
	// Lease is the maximum time by which the pods outlive their run, however the run ends.
	Lease = time.Minute
	// StartTimeout is how long pods may take to become ready. It allows for pulling the image,
	// provisioning volumes and, in some clusters, adding hosts.
	StartTimeout = 2 * time.Minute

	deleteTimeout = 15 * time.Second
)

const (
	// clientPort is the port that every server must listen on.
	clientPort = 21001

	peerPort      = 22001
	debugPort     = 23001 // on the pod's loopback interface
	generatorPort = 21010
)

// Pods manages the pods of one run. It is safe for concurrent use.
type Pods struct {
	generator   manifestValues
	token       string   // see GeneratorToken
	serverHosts []string // one for each server; may contain duplicates
	numHosts    int      // distinct hosts of the servers and the load generator
	createdAt   time.Time

	// ctx is canceled by Close, or when the Job no longer exists.
	ctx    context.Context
	cancel context.CancelCauseFunc

	numSets atomic.Int64 // StatefulSets created so far
}

// Start starts the load generator of the run with the given ID. It also picks the hosts for the
// given number of servers and pulls the image there. The image must have raftkv and raftbench in
// its root directory.
//
// The context bounds only the startup. The caller must close the returned Pods.
func Start(ctx context.Context, runID, image string, servers int) (*Pods, error) {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	if _, err := exec.LookPath("kubectl"); err != nil {
		return nil, errors.New("topology=kubernetes requires kubectl on PATH: https://kubernetes.io/docs/tasks/tools")
	}

	token := rand.Text()
	p := &Pods{
		token:     token,
		createdAt: time.Now(),
		generator: manifestValues{
			JobName:      "raftbench-" + runID,
			Component:    "generator",
			Image:        image,
			serverSpec:   serverSpec{Command: generatorCommand(generatorPort, token)},
			Port:         generatorPort,
			LeaseSeconds: int(Lease.Seconds()),
		},
	}
	var err error
	if p.generator.JobUID, err = create(ctx, "generator", &p.generator); err != nil {
		return nil, err
	}
	p.ctx, p.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	go p.keepAlive()

	// Renew the lease right away: without the permission to do so, the pods would vanish mid-run.
	if err = p.renewLease(ctx); err == nil {
		err = p.pickHosts(ctx, servers)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// generatorCommand has only the digest of the token, because others can read the spec of a pod.
func generatorCommand(port int, token string) []string {
	return []string{
		"/raftbench", "generator", fmt.Sprintf("--addr=0.0.0.0:%d", port), "--token-sha256=" + TokenDigest(token),
	}
}

// pickHosts lets the scheduler place a set of placeholder servers, and records their hosts for the
// servers of all trials.
func (p *Pods) pickHosts(ctx context.Context, servers int) error {
	generators, err := p.waitReady(ctx, p.generator.selector(), 1)
	if err != nil {
		return err
	}
	placeholders, err := p.startServers(ctx, serverSpec{Replicas: servers, Command: generatorCommand(clientPort, p.token)})
	if err != nil {
		return err
	}
	hosts := map[string]bool{generators[0].Spec.NodeName: true}
	for _, pod := range placeholders.pods {
		p.serverHosts = append(p.serverHosts, pod.Spec.NodeName)
		hosts[pod.Spec.NodeName] = true
	}
	p.numHosts = len(hosts)
	return placeholders.Close()
}

// keepAlive renews the lease periodically until p.ctx is done.
func (p *Pods) keepAlive() {
	for timer.Sleep(p.ctx, Lease/4) == nil {
		if err := p.renewLease(p.ctx); err != nil && strings.Contains(err.Error(), "NotFound") {
			p.cancel(fmt.Errorf("the pods are gone: they were deleted, or this machine was offline for %v", Lease))
		}
	}
}

// renewLease moves the Job's deadline, which is relative to its start, to Lease from now.
func (p *Pods) renewLease(ctx context.Context) error {
	// Use the wall clock, because the monotonic clock stops while this machine is asleep.
	deadline := time.Now().Round(0).Sub(p.createdAt.Round(0)) + Lease
	patch := fmt.Sprintf(`{"spec": {"activeDeadlineSeconds": %.0f}}`, deadline.Seconds())
	_, err := kubectl(ctx, nil, "patch", "job", p.generator.JobName, "-p", patch)
	return err
}

// Close deletes all objects of the run. It does not wait until they are gone.
func (p *Pods) Close() error {
	p.cancel(nil)
	ctx, cancel := context.WithTimeout(context.Background(), deleteTimeout)
	defer cancel()
	_, err := kubectl(ctx, nil, "delete", "job", p.generator.JobName, "--ignore-not-found", "--wait=false")
	return err
}

// NumHosts returns the number of distinct hosts that the pods run on.
func (p *Pods) NumHosts() int { return p.numHosts }

// NumPods returns the number of pods, including that of the load generator.
func (p *Pods) NumPods() int { return len(p.serverHosts) + 1 }

// Colocated reports whether some of the pods share a host.
func (p *Pods) Colocated() bool { return p.numHosts < p.NumPods() }

// GeneratorToken returns the secret without which the load generator takes no task. It exists only in
// the memory of this process, and must not be printed or recorded.
func (p *Pods) GeneratorToken() string { return p.token }

// ForwardGenerator forwards a local port to the load generator and returns its address. If the
// load generator is restarting, it waits. The caller must call stop to end the forwarding.
func (p *Pods) ForwardGenerator(ctx context.Context) (addr string, stop func(), err error) {
	pods, err := p.waitReady(ctx, p.generator.selector(), 1)
	if err != nil {
		return "", nil, err
	}
	forwards, err := forwardPorts(ctx, pods, generatorPort)
	if err != nil {
		return "", nil, err
	}
	return forwards[0].localAddrs[generatorPort], forwards.close, nil
}
