package service

import (
	"context"
	"fmt"
	"time"

	"raftlab/bench/target"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// statusCall directs a call to the port that serves a node's status.
type statusCall struct{ call }

func (c statusCall) send(ctx context.Context, to *link, a arguments) (reply, error) {
	if to.status != nil {
		return c.call.send(ctx, to.status, a)
	}
	// Only a run would choose the port, but the client port may serve the status too, as etcd's does.
	r, err := c.call.send(ctx, to, a)
	if err != nil {
		err = fmt.Errorf("%w; if another port serves its status, use --set status-port=PORT", err)
	}
	return r, err
}

// compileStatus compiles Status.Call. Like compile, it returns nil if there is none.
func (n *nodes) compileStatus(ctx context.Context) (call, error) {
	c, err := n.compile(ctx, n.service.description.Status.Call, query("status.call"))
	if c == nil {
		return nil, err
	}
	return statusCall{c}, nil
}

// statusText returns the status of a node. It fails if the response lacks the node's identity, in
// which case it comes from some other program.
func (n *nodes) statusText(ctx context.Context, node int, status call) (string, error) {
	text, err := n.text(ctx, node, status)
	if id := n.service.description.Status.ID; err == nil && !id.IsZero() && n.service.patterns.first(id, text) == "" {
		return "", id.Errorf("the status of %s has nothing at status.id", n.connection.Endpoints[node])
	}
	return text, err
}

// observe implements target.System.Observe.
func (s *Service) observe(ctx context.Context, connection target.Connection) (*target.Observation, error) {
	n, err := s.dial(ctx, connection)
	if err != nil {
		return nil, err
	}
	defer n.close()
	call, err := n.compileStatus(ctx)
	if err != nil {
		return nil, err
	}
	text, err := n.statusText(ctx, 0, call)
	if err != nil {
		return nil, err
	}
	if connection.External {
		// Behind a load balancer, the report would subtract one member's counters from another's.
		id := s.patterns.first(s.description.Status.ID, text)
		if first, _ := s.identities.LoadOrStore(connection.Endpoints[0], id); first != id {
			return nil, fmt.Errorf("endpoint %s reaches several members", connection.Endpoints[0])
		}
	}
	return s.parseStatus(text), nil
}

func (s *Service) parseStatus(text string) *target.Observation {
	status := &s.description.Status
	count := func(selector Text) uint64 { return uint64(s.patterns.sum(selector, text)) }
	metric := func(name string) float64 { return s.patterns.sum(Text{Value: name}, text) }

	o := &target.Observation{
		IsLeader: s.patterns.match(status.Leader, text),
		Term:     count(status.Term),
		Applied:  count(status.Applied),
		Keys:     count(status.Keys),
		Counters: map[string]uint64{},
	}
	for name, selector := range status.Counters {
		o.Counters[name] = count(selector)
	}
	for _, stage := range status.Stages {
		o.Stages = append(o.Stages, target.Stage{
			Name:  stage.Name.Value,
			Total: time.Duration(metric(stage.Histogram.Value+"_sum") * float64(time.Second)),
			Count: uint64(metric(stage.Histogram.Value + "_count")),
		})
	}
	// All Prometheus client libraries use these names.
	if memory := metric("process_resident_memory_bytes"); memory > 0 {
		o.Usage = &labv1.UsageResponse{
			CpuUserNanos: uint64(metric("process_cpu_seconds_total") * float64(time.Second)),
			PeakRssBytes: uint64(memory),
		}
	}
	return o
}
