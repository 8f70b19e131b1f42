package cluster

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"text/template"
	"time"

	"raftlab/internal/timer"
	"raftlab/kv/node"
	"raftlab/transport/auth"
)

// Lease is how long the pods of a run outlive it at most, whatever ends it. The cluster then
// removes them by itself.
const Lease = time.Minute

// StartTime is how long pods may take to be ready, with the pull of the image, new volumes
// and, in some clusters, new machines.
const StartTime = 2 * time.Minute

// Ports of pods. Of servers only the first must be open.
const (
	clientPort    = 21001
	peerPort      = 22001
	debugPort     = 23001 // on loopback
	generatorPort = 21010
)

// Pods are the pods of one run: the load generator until Close, and servers for each trial. They
// are made by the user's kubectl, in its context and namespace.
//
// The generator's Job owns everything else. Its deadline is Lease from now, and is put off
// as long as this process lives. All methods may be called from any goroutine.
type Pods struct {
	spec     podSpec  // of the generator
	machines []string // of servers
	distinct int      // machines, with that of the generator
	began    time.Time
	life     context.Context // ends when the pods are known to be gone, or by Close
	end      context.CancelCauseFunc

	sets atomic.Int64
}

// podSpec has the values of the templates in kubernetes.yaml.
type podSpec struct {
	Run, Owner     string // name and uid of the generator's Job
	Component      string
	Set            string // the StatefulSet
	Image          string
	Command        []string
	Port, Replicas int
	Lease          int               // seconds
	Volume         string            // path of a volume; "" for none
	Secret         map[string][]byte // files of /certs; nil for none
	Machines       []string          // nil for any
	Generator      *podSpec
}

//go:embed kubernetes.yaml
var podYAML string

var podTemplates = template.Must(template.New("").Funcs(template.FuncMap{"json": func(v any) (string, error) {
	data, err := json.Marshal(v)
	return string(data), err
}}).Parse(podYAML))

// StartPods starts the load generator of a run. The image needs raftkv and raftbench in its root
// folder. StartPods also chooses the machines for the servers, and loads the image there. ctx bounds
// the start only.
func StartPods(ctx context.Context, id, image string, servers int) (_ *Pods, err error) {
	ctx, cancel := context.WithTimeout(ctx, StartTime)
	defer cancel()
	if _, err := exec.LookPath("kubectl"); err != nil {
		return nil, errors.New("topology kubernetes needs kubectl on PATH: https://kubernetes.io/docs/tasks/tools")
	}
	p := &Pods{began: time.Now(), spec: podSpec{
		Run: "raftbench-" + id, Component: "generator", Image: image, Lease: int(Lease.Seconds()),
		Command: []string{"/raftbench", "generator", fmt.Sprintf("--addr=0.0.0.0:%d", generatorPort)}, Port: generatorPort,
	}}
	if p.spec.Owner, err = p.create(ctx, "generator", &p.spec); err != nil {
		return nil, err
	}
	p.life, p.end = context.WithCancelCause(context.WithoutCancel(ctx))
	go p.renew()
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Close())
		}
	}()
	if err := p.postpone(ctx); err != nil { // without this right the pods would end during the run
		return nil, err
	}
	loader, err := p.await(ctx, p.spec.selector(), 1)
	if err != nil {
		return nil, err
	}
	s, err := p.StartServers(ctx, servers, "", nil, "/raftbench", "generator", fmt.Sprintf("--addr=0.0.0.0:%d", clientPort))
	if err != nil {
		return nil, err
	}
	all := map[string]bool{loader[0].Spec.NodeName: true}
	for _, pod := range s.pods {
		p.machines = append(p.machines, pod.Spec.NodeName)
		all[pod.Spec.NodeName] = true
	}
	p.distinct = len(all)
	return p, s.Close()
}

func (s *podSpec) selector() string {
	return "app.kubernetes.io/instance=" + s.Run + ",app.kubernetes.io/component=" + s.Component
}

// create makes the object of a template, and returns its uid.
func (p *Pods) create(ctx context.Context, name string, s *podSpec) (uid string, err error) {
	var text bytes.Buffer
	if err := podTemplates.ExecuteTemplate(&text, name, s); err != nil {
		return "", err
	}
	out, err := kubectl(ctx, &text, "create", "-f", "-", "-o", "jsonpath={.metadata.uid}")
	return string(out), err
}

// renew puts off the deadline for life.
func (p *Pods) renew() {
	for timer.Sleep(p.life, Lease/4) == nil {
		if err := p.postpone(p.life); err != nil && strings.Contains(err.Error(), "NotFound") {
			p.end(fmt.Errorf("the pods are gone: somebody removed them, or this machine was away for %v", Lease))
		}
	}
}

// postpone sets the deadline to Lease from now. A Job's deadline counts from its start.
func (p *Pods) postpone(ctx context.Context) error {
	// By the time of day, since other clocks stop while a machine sleeps.
	deadline := time.Now().Round(0).Sub(p.began.Round(0)) + Lease
	patch := fmt.Sprintf(`{"spec": {"activeDeadlineSeconds": %.0f}}`, deadline.Seconds())
	_, err := kubectl(ctx, nil, "patch", "job", p.spec.Run, "-p", patch)
	return err
}

// Close has everything removed, without waiting for it.
func (p *Pods) Close() error {
	p.end(nil)
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	_, err := kubectl(ctx, nil, "delete", "job", p.spec.Run, "--ignore-not-found", "--wait=false")
	return err
}

// NumHosts returns the number of machines with pods.
func (p *Pods) NumHosts() int { return p.distinct }

// Crowded returns a warning if pods share machines, else "".
func (p *Pods) Crowded() string {
	pods := len(p.machines) + 1
	if p.distinct == pods {
		return ""
	}
	return fmt.Sprintf("fewer machines (%d) than nodes and load generator (%d): "+
		"they compete for CPU, and part of the network is loopback", p.distinct, pods)
}

// ForwardGenerator forwards a port to the load generator until stop, and returns the address here. It waits for
// a generator that restarts.
func (p *Pods) ForwardGenerator(ctx context.Context) (addr string, stop func(), err error) {
	pods, err := p.await(ctx, p.spec.selector(), 1)
	if err != nil {
		return "", nil, err
	}
	f, err := forwardAll(ctx, pods, generatorPort)
	if err != nil {
		return "", nil, err
	}
	return f[0].local[generatorPort], f.close, nil
}

// Servers are pods that run the same command.
type Servers struct {
	set      string
	pods     []pod
	forwards forwards
}

// StartServers starts servers, with an empty volume at a path unless that is "" and files of
// a secret in /certs, and waits until port 21001 is open.
func (p *Pods) StartServers(
	ctx context.Context, n int, volume string, secret map[string][]byte, command ...string,
) (_ *Servers, err error) {
	spec := p.spec
	spec.Set = fmt.Sprintf("%s-%d", spec.Run, p.sets.Add(1))
	spec.Component, spec.Command, spec.Port, spec.Replicas = "server", command, clientPort, n
	spec.Volume, spec.Secret, spec.Machines, spec.Generator = volume, secret, p.machines, &p.spec
	if _, err := p.create(ctx, "servers", &spec); err != nil {
		return nil, err
	}
	s := &Servers{set: spec.Set}
	if s.pods, err = p.await(ctx, "set="+s.set, n); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close ends the servers and waits until they are gone.
func (s *Servers) Close() error {
	s.forwards.close()
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	_, err := kubectl(ctx, nil, "delete", "statefulset", s.set, "--cascade=foreground", "--ignore-not-found")
	return err
}

// Addrs are the servers' addresses for other pods.
func (s *Servers) Addrs() (addrs []string) {
	for i := range s.pods {
		addrs = append(addrs, s.addr(i, clientPort))
	}
	return addrs
}

func (s *Servers) addr(i, port int) string {
	return net.JoinHostPort(s.pods[i].Status.PodIP, strconv.Itoa(port))
}

// dial connects to one of Addrs from here.
func (s *Servers) dial(ctx context.Context, addr string) (net.Conn, error) {
	for i, f := range s.forwards {
		if s.addr(i, clientPort) == addr {
			addr = f.local[clientPort]
		}
	}
	var dialer net.Dialer
	return dialer.DialContext(ctx, "tcp", addr)
}

// startPods starts the nodes of topology kubernetes.
func (c *Cluster) startPods(ctx context.Context) ([]*Node, error) {
	command := append([]string{
		"/raftkv", "serve", "--id=$(ID)", fmt.Sprintf("--debug-addr=127.0.0.1:%d", debugPort),
		fmt.Sprintf("--addr=0.0.0.0:%d", clientPort), fmt.Sprintf("--advertise=[$(IP)]:%d", clientPort),
		fmt.Sprintf("--peer-addr=0.0.0.0:%d", peerPort), fmt.Sprintf("--advertise-peer=[$(IP)]:%d", peerPort),
	}, ServerFlags(c.cfg.Node)...)
	volume := ""
	if c.cfg.Node.Storage == node.StorageWAL {
		volume = "/data"
		command = append(command, "--data-dir=/data/raftkv") // the volume may have a lost+found
	}
	secret, err := c.secret()
	if err != nil {
		return nil, err
	}
	if secret == nil {
		command = append(command, "--insecure")
	} else {
		const certs = "/certs/node$(ID)"
		command = append(command, "--tls-cert="+certs+".crt", "--tls-key="+certs+".key", "--tls-ca=/certs/ca.crt")
	}
	if c.servers, err = c.cfg.Pods.StartServers(ctx, c.cfg.Nodes, volume, secret, command...); err != nil {
		return nil, err
	}
	s := c.servers
	if s.forwards, err = forwardAll(ctx, s.pods, clientPort, debugPort); err != nil {
		return nil, err
	}
	var nodes []*Node
	for i, f := range s.forwards {
		nodes = append(nodes, &Node{
			ID: uint64(i) + 1, Addr: s.addr(i, clientPort), PeerAddr: s.addr(i, peerPort), DebugAddr: f.local[debugPort],
		})
	}
	return nodes, nil
}

// secret has the files of all nodes' certificates; nil without TLS.
func (c *Cluster) secret() (map[string][]byte, error) {
	if c.ca == nil {
		return nil, nil
	}
	secret := map[string][]byte{}
	for id := 1; id <= c.cfg.Nodes; id++ {
		files, err := c.issue(uint64(id))
		if err != nil {
			return nil, err
		}
		certificate, err := auth.Load(files, nil)
		if err != nil {
			return nil, err
		}
		content, name := certificate.Bundle().Content, fmt.Sprintf("node%d", id)
		secret[name+".crt"], secret[name+".key"], secret["ca.crt"] = content[0], content[1], content[2]
	}
	return secret, nil
}
